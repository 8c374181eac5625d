package trust

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"math/big"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// signer is an authority of a test.
type signer struct {
	*x509.Certificate
	key *ecdsa.PrivateKey
}

// issue makes a certificate; by nil signs itself.
func issue(t testing.TB, by *signer, serial int64, change func(*x509.Certificate)) *signer {
	t.Helper()
	tmpl := &x509.Certificate{SerialNumber: big.NewInt(serial), NotBefore: time.Now().Add(-2 * time.Hour), NotAfter: time.Now().Add(time.Hour)}
	change(tmpl)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	if by == nil {
		by = &signer{tmpl, key}
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, by.Certificate, &key.PublicKey, by.key)
	if err != nil {
		t.Fatal(err)
	}
	c, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &signer{c, key}
}

func authority(name string) func(*x509.Certificate) {
	return func(c *x509.Certificate) {
		c.Subject.CommonName, c.IsCA, c.BasicConstraintsValid = name, true, true
		c.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	}
}

func lamp(c *x509.Certificate) { c.Subject.SerialNumber = "7" }

func (s *signer) document(t testing.TB, rule string) string {
	t.Helper()
	b, err := json.Marshal(Authority{Certificate: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Raw})), Device: rule})
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestRulesMakeDeviceIDs(t *testing.T) {
	uri, _ := url.Parse("spiffe://factory.example/hall/lamp-7")
	c := issue(t, nil, 0x0a1b, func(c *x509.Certificate) {
		c.Subject = pkix.Name{CommonName: "lamp 7", OrganizationalUnit: []string{"lamps", "hall-4"}, SerialNumber: "S7"}
		c.DNSNames, c.EmailAddresses, c.URIs = []string{"lamp-7.example"}, []string{"lamp-7@example.com"}, []*url.URL{uri}
	})
	for rule, want := range map[string]string{
		"{serialNumber}": "S7", "lamp-{serial}": "lamp-0a1b", "{OU[2]}:{SERIALNUMBER}": "hall-4:S7", "{dns}": "lamp-7.example",
		"{email}": "lamp-7@example.com", "{uri_name}": "lamp-7",
		// The certificate gives none.
		"{CN}": "!invalid device id", "{uri}": "!invalid device id", "{OU[3]}": "!has no {ou[3]}", "{UID}": "!has no {uid}",
		// No certificate gives one.
		"lamp": "!no variable", "": "!no variable", "a b{serial}": "!cannot be part", "{seral}": "!closest match is {serial}", "{serial": "!brace",
		"serial}": "!brace", "{OU}{serial}": "!separator before", "{OU[0]}": "!second of several", ".{serial}": "!cannot begin", "{}": "!unknown certificate field",
		strings.Repeat("x", 200) + "{serial}": "!cannot be part",
	} {
		r, err := parseRule(rule)
		got := ""
		if err == nil {
			got, err = r.device(c.Certificate)
		}
		if fault, refused := strings.CutPrefix(want, "!"); refused && (err == nil || !strings.Contains(err.Error(), fault)) || !refused && got != want {
			t.Errorf("%s: %q, %v; want %q", rule, got, err, want)
		}
	}
}

// TestAuthoritiesNameDevices: with intermediates that the client shows or that are registered themselves, with authorities
// of one name, with one that has expired, and with those that were revoked.
func TestAuthoritiesNameDevices(t *testing.T) {
	root, twin := issue(t, nil, 1, authority("factory")), issue(t, nil, 1, authority("factory"))
	line := issue(t, root, 2, authority("line 1"))
	old := issue(t, nil, 3, func(c *x509.Certificate) { authority("old")(c); c.NotAfter = time.Now().Add(-time.Hour) })
	texts := map[string]string{"factory": root.document(t, "lamp-{serialNumber}"), "twin": twin.document(t, "twin-{serialNumber}"), "old": old.document(t, "{serialNumber}")}
	ofLine := issue(t, line, 10, lamp)
	server := issue(t, root, 11, func(c *x509.Certificate) { lamp(c); c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} })
	a := &Anchors{}
	check := func(what, want string, shown ...*signer) {
		t.Helper()
		var chain []*x509.Certificate
		for _, s := range shown {
			chain = append(chain, s.Certificate)
		}
		claim, err := a.Identify(chain, time.Now())
		if fault, refused := strings.CutPrefix(want, "!"); refused && (err == nil || !strings.Contains(err.Error(), fault)) || !refused && claim.Device != want {
			t.Errorf("%s: %+v, %v; want %q", what, claim, err, want)
		}
	}
	check("before any is registered", "!not issued by a registered CA", ofLine, line)
	if err := a.Use(texts); err != nil {
		t.Fatal(err)
	}
	check("direct", "lamp-7", issue(t, root, 12, lamp))
	check("of the one with the same name", "twin-7", issue(t, twin, 12, lamp))
	check("with its intermediate", "lamp-7", ofLine, line)
	check("without it", "!not issued by a registered CA", ofLine)
	check("a stranger's", "!not issued by a registered CA", issue(t, issue(t, nil, 1, authority("factory")), 12, lamp))
	check("without what the rule needs", "!has no {serialnumber}", issue(t, root, 13, func(*x509.Certificate) {}))
	check("of a server", "!key usage", server)
	check("of an authority that has expired", "!old expired", issue(t, old, 12, lamp))
	if said := strings.Join(a.Troubles(time.Now()), "\n"); !strings.Contains(said, "device CA old has expired") {
		t.Errorf("alarms: %s", said)
	}
	texts["line"] = line.document(t, "line-{serialNumber}")
	if err := a.Use(texts); err != nil {
		t.Fatal(err)
	}
	check("of a registered intermediate", "line-7", ofLine)
	check("the nearest counts", "line-7", ofLine, line)

	crl := func(by *signer, next time.Time) []byte {
		der, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now().Add(-time.Hour), NextUpdate: next,
			RevokedCertificateEntries: []x509.RevocationListEntry{{SerialNumber: big.NewInt(12), RevocationTime: time.Now()}}}, by.Certificate, by.key)
		if err != nil {
			t.Fatal(err)
		}
		return der
	}
	if _, _, err := Revoke(texts["factory"], crl(twin, time.Now())); err == nil {
		t.Error("the list of another authority is taken")
	}
	der := crl(root, time.Now())
	for _, one := range [][]byte{der, pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der})} {
		if _, _, err := Revoke(texts["factory"], append(one, one...)); err != errSeveralLists {
			t.Errorf("a file with two lists that begins with %.10q: got %v, want a refusal", one, err)
		}
	}
	text, n, err := Revoke(texts["factory"], crl(root, time.Now().Add(-time.Minute)))
	if err != nil || n != 1 {
		t.Fatal(n, err)
	}
	texts["factory"] = text
	if err := errors.Join(Check(texts, "factory"), a.Use(texts)); err != nil {
		t.Fatal(err)
	}
	for by, want := range map[*signer]string{root: "factory", twin: "", line: ""} {
		if got := a.Revoked([]*x509.Certificate{issue(t, by, 12, lamp).Certificate}); got != want {
			t.Errorf("number 12 of %s: revoked by %q, want %q", by.Subject, got, want)
		}
	}
	if said := strings.Join(a.Troubles(time.Now()), "\n"); !strings.Contains(said, "revocation list of CA factory") {
		t.Errorf("alarms: %s", said)
	}
}

func TestNoAuthorityThatCannotServe(t *testing.T) {
	root := issue(t, nil, 1, authority("factory"))
	for want, text := range map[string]string{
		"not a CA certificate":  issue(t, nil, 1, lamp).document(t, "{serial}"),
		"not a PEM certificate": `{"certificate":"x"}`,
		"no variable":           root.document(t, "lamp"),
		"registered as first":   root.document(t, "{serial}"),
	} {
		texts := map[string]string{"first": root.document(t, "{serial}"), "new": text}
		if err := Check(texts, "new"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// FuzzIdentify: a certificate is read before anybody has logged in.
func FuzzIdentify(f *testing.F) {
	root := issue(f, nil, 1, authority("factory"))
	a := &Anchors{}
	if err := a.Use(map[string]string{"factory": root.document(f, "{OU[2]}-{uri_name}")}); err != nil {
		f.Fatal(err)
	}
	f.Add(root.Raw)
	f.Add(issue(f, root, 7, lamp).Raw)
	f.Fuzz(func(t *testing.T, der []byte) {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return
		}
		a.Revoked([]*x509.Certificate{c})
		if claim, err := a.Identify([]*x509.Certificate{c}, time.Now()); err == nil && !telemetry.ValidDeviceID(claim.Device) {
			t.Errorf("%q is no device id", claim.Device)
		}
		for name := range variables {
			r, err := parseRule("x-{" + name + "}")
			if err != nil {
				t.Fatal(err)
			}
			if id, err := r.device(c); err == nil && !telemetry.ValidDeviceID(id) {
				t.Errorf("%s gives %q", name, id)
			}
		}
	})
}
