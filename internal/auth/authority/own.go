package authority

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/pemfile"
)

// Own is an authority that the operator has.
type Own struct {
	Certificates []byte // PEM: its certificate, then those above it, up to one that others trust
	Key          []byte // PEM, without a password
}

func (o *Own) issuer(now time.Time) (i issuer, err error) {
	if _, err := pemfile.Blocks(o.Certificates); err != nil {
		return i, err
	}
	pair, err := tls.X509KeyPair(o.Certificates, o.Key)
	if err != nil {
		return i, fmt.Errorf("read certificate and key: %w: provide a PEM certificate and its matching unencrypted PEM key", err)
	}
	i.cert, i.key = pair.Leaf, pair.PrivateKey.(crypto.Signer) // as X509KeyPair promises
	if !i.cert.IsCA || i.cert.KeyUsage != 0 && i.cert.KeyUsage&x509.KeyUsageCertSign == 0 {
		return i, fmt.Errorf("%s may not sign certificates: it needs CA:TRUE in basicConstraints, and keyCertSign if it has a keyUsage", i.cert.Subject)
	}
	if now.Before(i.cert.NotBefore) || now.After(i.cert.NotAfter) {
		return i, fmt.Errorf("%s is valid from %s to %s: renew it first", i.cert.Subject, i.cert.NotBefore.Format(time.RFC3339), i.cert.NotAfter.Format(time.RFC3339))
	}
	if err := CheckKey(i.key.Public()); err != nil {
		return i, err
	}
	below := i.cert
	for _, der := range pair.Certificate[1:] {
		c, err := x509.ParseCertificate(der)
		if err == nil {
			err = below.CheckSignatureFrom(c)
		}
		if err != nil {
			return i, errors.Join(fmt.Errorf("%s is not signed by the next certificate in the chain: order the chain so that each certificate is followed by its issuer", below.Subject), err)
		}
		i.above, below = append(i.above, c), c
	}
	return i, nil
}
