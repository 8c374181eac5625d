package authority

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/pemfile"
)

// RequestBytesMax is more than any certificate signing request needs.
const RequestBytesMax = 16 << 10

// rsaBitsMax bounds what the check of a signature costs.
const (
	rsaBitsMin = 2048
	rsaBitsMax = 8192
)

// ParseRequest reads a certificate signing request, PEM or DER, and checks that whoever made it has the key, and that
// the key is a good one. Nothing else in it is worth anything: whose certificate it becomes is said by somebody else.
func ParseRequest(text []byte) (*x509.CertificateRequest, error) {
	if len(text) > RequestBytesMax {
		return nil, fmt.Errorf("the certificate signing request is %d bytes, the limit is %d", len(text), RequestBytesMax)
	}
	block, err := pemfile.Single(text)
	if err != nil {
		return nil, err
	}
	if block != nil {
		if block.Type != "CERTIFICATE REQUEST" && block.Type != "NEW CERTIFICATE REQUEST" {
			return nil, fmt.Errorf("PEM block %q is not a certificate signing request: create one with openssl req -new", block.Type)
		}
		text = block.Bytes
	}
	r, err := x509.ParseCertificateRequest(text)
	if err != nil {
		return nil, fmt.Errorf("read the certificate signing request: %w", err)
	}
	if err := CheckKey(r.PublicKey); err != nil { // before a signature with it costs anything
		return nil, err
	}
	if err := r.CheckSignature(); err != nil {
		return nil, fmt.Errorf("the certificate signing request is not signed with its own key: %w", err)
	}
	return r, nil
}

// CheckKey refuses public keys that are weak, or of a kind that some TLS library lacks.
func CheckKey(key crypto.PublicKey) error {
	switch k := key.(type) {
	case *ecdsa.PublicKey:
		if k.Curve != elliptic.P256() && k.Curve != elliptic.P384() {
			return fmt.Errorf("unsupported curve %s: use P-256 or P-384", k.Curve.Params().Name)
		}
	case *rsa.PublicKey:
		if n := k.N.BitLen(); n < rsaBitsMin || n > rsaBitsMax {
			return fmt.Errorf("the RSA key has %d bits: use %d to %d, or an ECDSA key", n, rsaBitsMin, rsaBitsMax)
		}
	case ed25519.PublicKey:
	default:
		return errors.New("unsupported key type: use ECDSA (P-256 or P-384), RSA or Ed25519")
	}
	return nil
}
