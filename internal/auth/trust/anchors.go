package trust

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
)

// Anchors are the authorities in force on a node. The zero value has none.
type Anchors struct{ set atomic.Pointer[set] }

type set struct {
	all   []*anchor // by name
	roots *x509.CertPool
}

// Claim is what an authority says of a certificate.
type Claim struct {
	Device    string // "" if the template decides
	Authority string // its name
	Template  string
}

// ErrStranger is for a certificate of no authority that is registered.
var ErrStranger = errors.New("the certificate was not issued by a registered CA")

// Use puts documents in force. What is wrong with some does not keep the others out.
func (a *Anchors) Use(texts map[string]string) error {
	next := &set{roots: x509.NewCertPool()}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		one, err := read(name, texts[name])
		if err != nil {
			errs = append(errs, fmt.Errorf("CA %s: %w", name, err))
			continue
		}
		next.all = append(next.all, one)
		next.roots.AddCert(one.certificate)
	}
	next.inheritRevocations()
	a.set.Store(next)
	return errors.Join(errs...)
}

// inheritRevocations marks the authorities that another one has revoked. Devices often do not send their CA's certificate.
func (s *set) inheritRevocations() {
	for changed := true; changed; {
		changed = false
		for _, x := range s.all {
			if x.revokedBy == "" {
				x.revokedBy = s.revoked([]*x509.Certificate{x.certificate})
				changed = changed || x.revokedBy != ""
			}
		}
	}
}

func (a *Anchors) get() *set {
	if s := a.set.Load(); s != nil {
		return s
	}
	return &set{}
}

// Revoked says which authority has revoked one of the certificates that a client has shown, "" for none.
func (a *Anchors) Revoked(shown []*x509.Certificate) string { return a.get().revoked(shown) }

func (s *set) revoked(shown []*x509.Certificate) string {
	for _, x := range s.all {
		if len(x.revoked) == 0 && x.revokedBy == "" {
			continue
		}
		for _, c := range shown {
			// Another authority may have the same name, and numbers of its own.
			listed := x.revokedBy != "" || x.revoked[string(c.SerialNumber.Bytes())]
			if listed && bytes.Equal(c.RawIssuer, x.certificate.RawSubject) && c.CheckSignatureFrom(x.certificate) == nil {
				return cmp.Or(x.revokedBy, x.name)
			}
		}
	}
	return ""
}

// Number stands for a certificate by its issuer and serial number, 0 if no authority here has the name of the issuer. It
// is for [Anchors.Withdrawn], and may be the same for two certificates.
func (a *Anchors) Number(c *x509.Certificate) uint64 {
	for _, x := range a.get().all {
		if bytes.Equal(c.RawIssuer, x.certificate.RawSubject) {
			return number(c.RawIssuer, c.SerialNumber.Bytes())
		}
	}
	return 0
}

func number(issuer, serial []byte) uint64 {
	h := xxhash.New()
	_, _ = h.Write(issuer)
	_, _ = h.Write(serial)
	return issuerNumber(issuer) | h.Sum64()>>issuerBits | 1
}

// issuerBits of a number depend only on the issuer. The other 40 make a false match, which costs a reconnect, rare.
const issuerBits = 24

func issuerNumber(issuer []byte) uint64 { return IssuerOf(xxhash.Sum64(issuer)) }

// IssuerOf returns the number that stands for all certificates with the issuer of a [Anchors.Number].
func IssuerOf(number uint64) uint64 { return number &^ (1<<(64-issuerBits) - 1) }

// Withdrawn are the numbers of all that revocation lists have, and the [IssuerOf] each revoked authority.
func (a *Anchors) Withdrawn() map[uint64]bool {
	out := map[uint64]bool{}
	for _, x := range a.get().all {
		if x.revokedBy != "" {
			out[issuerNumber(x.certificate.RawSubject)] = true
		}
		for serial := range x.revoked {
			out[number(x.certificate.RawSubject, []byte(serial))] = true
		}
	}
	return out
}

// Identify says which device a client is that has shown a chain of certificates, its own first: ErrStranger if no authority
// has signed it, another error if one has and it does not count.
func (a *Anchors) Identify(shown []*x509.Certificate, now time.Time) (Claim, error) {
	s := a.get()
	if len(s.all) == 0 || len(shown) == 0 {
		return Claim{}, ErrStranger
	}
	between := x509.NewCertPool()
	for _, c := range shown[1:] {
		between.AddCert(c)
	}
	chains, err := shown[0].Verify(x509.VerifyOptions{Roots: s.roots, Intermediates: between, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	if err != nil {
		return Claim{}, s.explain(shown, now, err)
	}
	// The nearest authority knows most of the device.
	slices.SortStableFunc(chains, func(x, y []*x509.Certificate) int { return len(x) - len(y) })
	var x *anchor
	for _, chain := range chains {
		if x = s.of(chain[len(chain)-1]); x != nil {
			break
		}
	}
	if x == nil {
		return Claim{}, ErrStranger
	}
	claim := Claim{Authority: x.name, Template: x.Template}
	if x.Device == "" {
		return claim, nil
	}
	if claim.Device, err = x.rule.device(shown[0]); err != nil {
		return Claim{}, fmt.Errorf("CA %s: %w", x.name, err)
	}
	return claim, nil
}

func (s *set) of(c *x509.Certificate) *anchor {
	i := slices.IndexFunc(s.all, func(x *anchor) bool { return x.certificate.Equal(c) })
	if i < 0 {
		return nil
	}
	return s.all[i]
}

// explain tells certificates of strangers from those that an authority here has signed.
func (s *set) explain(shown []*x509.Certificate, now time.Time, err error) error {
	for _, x := range s.all {
		for _, c := range shown {
			if !bytes.Equal(c.RawIssuer, x.certificate.RawSubject) || c.CheckSignatureFrom(x.certificate) != nil {
				continue
			}
			if now.After(x.certificate.NotAfter) {
				return fmt.Errorf("CA %s expired at %s: it cannot register new devices", x.name, x.certificate.NotAfter.Format(time.DateTime))
			}
			return fmt.Errorf("the certificate is signed by CA %s but is invalid: %w", x.name, err)
		}
	}
	return ErrStranger
}

// expiresSoon is when an authority is worth an alarm.
const expiresSoon = 30 * 24 * time.Hour

// Troubles say what operators have to renew.
func (a *Anchors) Troubles(now time.Time) []string { return alarm.Texts(a.AlarmDetails(now)) }

// AlarmDetails is Troubles with codes and subjects.
func (a *Anchors) AlarmDetails(now time.Time) (out []alarm.Alarm) {
	for _, x := range a.get().all {
		switch end := x.certificate.NotAfter; {
		case now.After(end):
			out = append(out, alarm.Newf(alarm.DeviceCAExpiring, "ca/"+x.name,
				"device CA %s has expired (%s) and cannot register new devices: add its replacement with sluice ca add, then run sluice ca delete %s", x.name, end.Format(time.DateTime), x.name))
		case now.Add(expiresSoon).After(end):
			out = append(out, alarm.Newf(alarm.DeviceCAExpiring, "ca/"+x.name,
				"device CA %s expires at %s: add its replacement with sluice ca add", x.name, end.Format(time.DateTime)))
		}
		if l := x.Revoked; l != nil && !l.Next.IsZero() && now.After(l.Next) {
			out = append(out, alarm.Newf(alarm.RevocationListOutdated, "ca/"+x.name,
				"the revocation list of CA %s was due for an update at %s and is still enforced: upload a new one with sluice ca revoked %s FILE", x.name, l.Next.Format(time.DateTime), x.name))
		}
	}
	return out
}
