package trust

import (
	"bytes"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"time"
)

// Kind is the name of the documents among the settings of the cluster.
const Kind = "authorities"

// Max is how many authorities there may be.
const Max = 64

// Authority is one as operators register it.
type Authority struct {
	Certificate string `json:"certificate" doc:"X.509 in PEM"`
	Device      string `json:"device,omitempty" doc:"rule that derives the device id from certificate fields" example:"lamp-{serialNumber}"`
	Template    string `json:"template,omitempty" doc:"provisioning template used instead of a rule"`
	Revoked     *List  `json:"revoked,omitempty"`
}

// List is what a revocation list says.
type List struct {
	Updated time.Time `json:"updated"`
	Next    time.Time `json:"next,omitzero" doc:"time at which the next revocation list is due"`
	Serials []byte    `json:"serials"` // of certificates, each behind its length
}

// anchor is an authority in force.
type anchor struct {
	Authority
	name        string
	certificate *x509.Certificate
	rule        rule
	revoked     map[string]bool // by the bytes of the serial number
}

// Check says what is wrong with the document of a name.
func Check(texts map[string]string, name string) error {
	a, err := read(name, texts[name])
	for other, text := range texts {
		if b, _ := read(other, text); err == nil && other != name && b.certificate != nil && b.certificate.Equal(a.certificate) {
			err = fmt.Errorf("this certificate is already registered as %s: a CA can have only one rule", other)
		}
	}
	return err
}

func read(name, text string) (a *anchor, err error) {
	a = &anchor{name: name}
	if err := json.Unmarshal([]byte(text), &a.Authority); err != nil {
		return a, fmt.Errorf("invalid CA: %w", err)
	}
	if a.certificate, err = parseCertificate([]byte(a.Certificate)); err != nil {
		return a, err
	}
	c := a.certificate
	if !c.BasicConstraintsValid || !c.IsCA {
		return a, fmt.Errorf("the certificate of %q is not a CA certificate (it lacks CA:TRUE): to register a single device, use sluice device register", c.Subject)
	}
	if c.KeyUsage != 0 && c.KeyUsage&x509.KeyUsageCertSign == 0 {
		return a, fmt.Errorf("the key usage of certificate %q does not allow signing certificates", c.Subject)
	}
	if (a.Device == "") == (a.Template == "") {
		return a, errors.New("specify either a device id rule or a provisioning template")
	}
	if a.Template == "" {
		if a.rule, err = parseRule(a.Device); err != nil {
			return a, err
		}
	}
	if a.Revoked != nil {
		a.revoked = map[string]bool{}
		for rest := a.Revoked.Serials; len(rest) > 0; {
			n := int(rest[0])
			if n >= len(rest) {
				return a, errors.New("the revocation list is truncated")
			}
			a.revoked[string(rest[1:n+1])], rest = true, rest[n+1:]
		}
	}
	return a, nil
}

func parseCertificate(text []byte) (*x509.Certificate, error) {
	block, rest := pem.Decode(text)
	switch {
	case block == nil || block.Type != "CERTIFICATE":
		return nil, errors.New("not a PEM certificate: it must begin with -----BEGIN CERTIFICATE-----")
	case bytes.Contains(rest, []byte("-----BEGIN")):
		return nil, errors.New("found more than one certificate: register each CA separately; only the CA that issues device certificates is needed")
	}
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("invalid certificate: %w", err)
	}
	return c, nil
}

var errSeveralLists = errors.New("the file has more than one revocation list (CRL): upload each one separately, for the CA that signed it")

// parseRevocationList refuses further lists, whose certificates would otherwise stay valid.
func parseRevocationList(data []byte) (*x509.RevocationList, error) {
	if bytes.Count(data, []byte("-----BEGIN X509 CRL")) > 1 {
		return nil, errSeveralLists
	}
	if block, _ := pem.Decode(data); block != nil {
		data = block.Bytes
	}
	list, err := x509.ParseRevocationList(data)
	if err != nil {
		return nil, fmt.Errorf("invalid revocation list (CRL): %w", err)
	}
	if _, err := x509.ParseRevocationList(data[len(list.Raw):]); err == nil {
		return nil, errSeveralLists
	}
	return list, nil
}

// serialBytesMax is what RFC 5280 allows.
const serialBytesMax = 20

// Revoke puts a revocation list, in PEM or DER, into the document of its authority in place of the one before.
func Revoke(text string, crl []byte) (string, int, error) {
	a, err := read("", text)
	if err != nil {
		return "", 0, err
	}
	list, err := parseRevocationList(crl)
	if err != nil {
		return "", 0, err
	}
	if err := list.CheckSignatureFrom(a.certificate); err != nil {
		return "", 0, fmt.Errorf("the revocation list was issued by %q, not by this CA (%q): register the CA that signed it: %w", list.Issuer, a.certificate.Subject, err)
	}
	for _, x := range list.Extensions {
		if x.Id.String() == "2.5.29.27" {
			return "", 0, errors.New("a delta CRL is not supported: provide the full list")
		}
	}
	if a.Revoked != nil && list.ThisUpdate.Before(a.Revoked.Updated) {
		return "", 0, fmt.Errorf("the revocation list is dated %s, but the current one is newer (%s)", list.ThisUpdate.Format(time.DateTime), a.Revoked.Updated.Format(time.DateTime))
	}
	out := List{Updated: list.ThisUpdate, Next: list.NextUpdate, Serials: []byte{}}
	for _, x := range list.RevokedCertificateEntries {
		serial := x.SerialNumber.Bytes()
		if len(serial) > serialBytesMax {
			return "", 0, fmt.Errorf("serial number %x is longer than %d bytes", serial, serialBytesMax)
		}
		out.Serials = append(append(out.Serials, byte(len(serial))), serial...)
	}
	a.Revoked = &out
	b, err := json.Marshal(a.Authority)
	return string(b), len(list.RevokedCertificateEntries), err
}

// Parameters are what a provisioning template may use of a certificate, by their names at AWS.
func Parameters(c *x509.Certificate) map[string]string {
	out := map[string]string{}
	for name, variable := range map[string]string{
		"Country": "c", "Organization": "o", "OrganizationalUnit": "ou", "DistinguishedNameQualifier": "dnqualifier", "StateName": "st",
		"CommonName": "cn", "SerialNumber": "serialnumber", "Id": "fingerprint",
	} {
		if values := variables[variable](c); len(values) > 0 {
			out["AWS::IoT::Certificate::"+name] = values[0]
		}
	}
	return out
}

// Replace writes the document of an authority. The revocation list of the one before stays if the certificate is the same.
func Replace(old string, a Authority) (string, error) {
	if was, err := read("", old); err == nil && old != "" && a.Revoked == nil {
		if c, err := parseCertificate([]byte(a.Certificate)); err == nil && c.Equal(was.certificate) {
			a.Revoked = was.Revoked
		}
	}
	b, err := json.Marshal(a)
	return string(b), err
}

// Info is what is worth knowing of an authority.
type Info struct {
	Authority
	Subject string
	Expires time.Time
	Revoked int // certificates
}

// Describe reads a document, which was checked.
func Describe(text string) (i Info) {
	if a, err := read("", text); err == nil {
		i = Info{a.Authority, a.certificate.Subject.String(), a.certificate.NotAfter, len(a.revoked)}
	}
	return i
}

// ParseChain reads the certificate of a device in PEM, and those that it shows with it.
func ParseChain(text []byte) (out []*x509.Certificate, err error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			c, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return nil, fmt.Errorf("invalid certificate: %w", err)
			}
			out = append(out, c)
		}
	}
	if len(out) == 0 {
		return nil, errors.New("no PEM certificate found")
	}
	return out, nil
}
