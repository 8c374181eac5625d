package tlsfiles

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"
)

// Use is what a certificate has to be good for, beside being shown by a server.
type Use struct {
	Client bool     // its owner is the client, too: the authorities of Files.ClientCA must have signed it
	Hosts  []string // names or addresses that others know its owner by
}

// Problem is what is wrong with one of the files.
type Problem struct {
	Setting string // cert, key or client_ca
	Text    string // the cause, and what to do
}

// Check looks for what makes the files useless, or the connections made with them fail.
func (f Files) Check(now time.Time, use Use) (out []Problem) {
	problem := func(setting, format string, args ...any) {
		out = append(out, Problem{setting, fmt.Sprintf(format, args...)})
	}
	chain, certPEM, err := certificates(f.Cert)
	if err != nil {
		problem("cert", "%v", err)
	}
	if keyPEM, err := read(f.Key); err != nil {
		problem("key", "%v", err)
	} else if chain != nil {
		if _, err := tls.X509KeyPair(certPEM, keyPEM); err != nil {
			problem("key", "%s is not the key of %s (%v): use a matching certificate and key", f.Key, f.Cert, err)
		}
	}
	var authorities []*x509.Certificate
	if f.ClientCA != "" {
		if authorities, _, err = certificates(f.ClientCA); err != nil {
			problem("client_ca", "%v", err)
		}
	}
	if chain == nil {
		return out
	}
	leaf := chain[0]
	if text := validity(f.Cert, chain, now); text != "" {
		problem("cert", "%s", text)
	}
	if !usableBy(leaf, x509.ExtKeyUsageServerAuth) {
		problem("cert", "%s is not a server certificate: issue it with extendedKeyUsage serverAuth%s", f.Cert, map[bool]string{true: " and clientAuth"}[use.Client])
	}
	for _, host := range use.Hosts {
		if err := leaf.VerifyHostname(host); err != nil {
			problem("cert", "%s is not valid for %s, which others connect to (%v): issue it with that name or address in subjectAltName", f.Cert, host, err)
		}
	}
	if !use.Client {
		return out
	}
	if !usableBy(leaf, x509.ExtKeyUsageClientAuth) {
		problem("cert", "%s is not a client certificate, which mTLS between nodes requires: issue it with extendedKeyUsage serverAuth and clientAuth", f.Cert)
	}
	if authorities != nil {
		if !signed(leaf, chain[1:], authorities) {
			problem("client_ca", "no CA in %s has signed %s: use the file of the issuing CA, or append the intermediate certificates to %s", f.ClientCA, f.Cert, f.Cert)
		} else if end := latest(authorities); end.Before(now) {
			problem("client_ca", "the CA certificates in %s have expired, the last one at %s: create a new CA and reissue the certificates", f.ClientCA, stamp(end))
		}
	}
	return out
}

// validity is what is wrong with the time that a chain of certificates is for, "" for nothing.
func validity(path string, chain []*x509.Certificate, now time.Time) string {
	from, until := period(chain)
	switch {
	case now.Before(from):
		return fmt.Sprintf("%s is not valid before %s, and the local clock shows %s: correct the clock, or reissue the certificate", path, stamp(from), stamp(now))
	case now.After(until):
		return fmt.Sprintf("%s expired at %s: renew it", path, stamp(until))
	}
	return ""
}

// period is when all certificates of a chain are valid.
func period(chain []*x509.Certificate) (from, until time.Time) {
	from, until = chain[0].NotBefore, chain[0].NotAfter
	for _, c := range chain[1:] {
		if c.NotBefore.After(from) {
			from = c.NotBefore
		}
		if c.NotAfter.Before(until) {
			until = c.NotAfter
		}
	}
	return from, until
}

// latest is when the last of some authorities ends.
func latest(authorities []*x509.Certificate) time.Time {
	return slices.MaxFunc(authorities, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter
}

func stamp(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 MST") }

func usableBy(c *x509.Certificate, use x509.ExtKeyUsage) bool {
	return len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) == 0 || slices.Contains(c.ExtKeyUsage, use) || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
}

// signed reports whether one of the authorities has signed c, or a certificate between them. It
// looks at signatures alone: what has expired is told by itself.
func signed(c *x509.Certificate, between, authorities []*x509.Certificate) bool {
	for _, a := range authorities {
		if c.Equal(a) || c.CheckSignatureFrom(a) == nil {
			return true
		}
	}
	for i, b := range between {
		if c.CheckSignatureFrom(b) == nil && signed(b, slices.Delete(slices.Clone(between), i, i+1), authorities) {
			return true
		}
	}
	return false
}

// certificates reads those of a PEM file.
func certificates(path string) (chain []*x509.Certificate, text []byte, err error) {
	if text, err = read(path); err != nil {
		return nil, nil, err
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, nil, fmt.Errorf("%s contains an invalid certificate (%w): reissue it", path, err)
		}
		chain = append(chain, c)
	}
	if chain == nil {
		return nil, nil, fmt.Errorf("%s contains no PEM certificate: expected -----BEGIN CERTIFICATE-----", path)
	}
	return chain, text, nil
}

func read(path string) ([]byte, error) {
	b, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%s does not exist: correct the path, or create the file", path)
	case errors.Is(err, fs.ErrPermission):
		return nil, fmt.Errorf("%s is not readable by this user: give the user that runs sluice access to it", path)
	case err != nil:
		return nil, fmt.Errorf("%w: specify a PEM file", err)
	}
	return b, nil
}
