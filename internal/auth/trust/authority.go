package trust

import (
	"bytes"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/pemfile"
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
	// Partition is the issuing distribution point of a list that may cover only some of the CA's certificates.
	Partition []byte `json:"partition,omitempty"`
}

// anchor is an authority in force.
type anchor struct {
	Authority
	name        string
	certificate *x509.Certificate
	rule        rule
	revoked     map[string]bool // by the bytes of the serial number
	revokedBy   string          // the authority that has revoked this one, if any
}

// Check says what is wrong with the document of a name.
func Check(texts map[string]string, name string) error {
	a, err := read(name, texts[name])
	if err == nil {
		_, err = pemfile.Blocks([]byte(a.Certificate))
	}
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
	out, unused := pemfile.Certificates(text)
	if len(unused) > 0 {
		return nil, errors.Join(unused...)
	}
	if len(out) == 0 {
		return nil, errors.New("no PEM certificate found")
	}
	return out, nil
}
