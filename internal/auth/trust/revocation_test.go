package trust

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"testing"
	"time"
)

// list makes a revocation list. A partition other than 0 gives it an issuing distribution point.
func (s *signer) list(t *testing.T, partition byte, serials ...int64) []byte {
	t.Helper()
	template := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now(), NextUpdate: time.Now().Add(time.Hour)}
	if partition != 0 {
		point := []byte{0x30, 7, 0xa0, 5, 0xa0, 3, 0x86, 1, partition}
		template.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 28}, Critical: true, Value: point}}
	}
	for _, serial := range serials {
		entry := x509.RevocationListEntry{SerialNumber: big.NewInt(serial), RevocationTime: time.Now()}
		template.RevokedCertificateEntries = append(template.RevokedCertificateEntries, entry)
	}
	der, err := x509.CreateRevocationList(rand.Reader, template, s.Certificate, s.key)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

func TestOnePartitionOfAListDoesNotReplaceAnother(t *testing.T) {
	root := issue(t, nil, 1, authority("factory"))
	text := root.document(t, "{serialNumber}")
	for i, step := range []struct {
		list []byte
		want int
	}{
		{root.list(t, 'a', 10, 11), 2},
		{root.list(t, 'a', 10), 1},
		{root.list(t, 'b', 20), 2},
		{root.list(t, 'b', 20, 21), 3},
		{root.list(t, 0, 10), 1},
	} {
		var err error
		if text, _, err = Revoke(text, step.list); err != nil {
			t.Fatal(err)
		}
		if got := Describe(text).Revoked; got != step.want {
			t.Errorf("list %d: %d certificates are revoked, want %d", i, got, step.want)
		}
	}
}

func TestRevokedAuthorityAdmitsNoDeviceThatOmitsItsChain(t *testing.T) {
	root := issue(t, nil, 1, authority("root"))
	plant := issue(t, root, 2, authority("plant"))
	line := issue(t, plant, 3, authority("line"))
	revoked, _, err := Revoke(root.document(t, "{serialNumber}"), root.list(t, 0, 2))
	if err != nil {
		t.Fatal(err)
	}
	var a Anchors
	if err := a.Use(map[string]string{"root": revoked, "plant": plant.document(t, "{serialNumber}"), "line": line.document(t, "{serialNumber}")}); err != nil {
		t.Fatal(err)
	}
	for by, want := range map[*signer]string{root: "", plant: "root", line: "root"} {
		device := issue(t, by, 10, lamp).Certificate
		if got := a.Revoked([]*x509.Certificate{device}); got != want {
			t.Errorf("a device of %s is revoked by %q, want %q", by.Subject, got, want)
		}
		if got := a.Withdrawn()[IssuerOf(a.Number(device))]; got != (want != "") {
			t.Errorf("the connection of a device of %s ends: %t", by.Subject, got)
		}
	}
}
