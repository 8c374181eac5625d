package credentials

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/crypto/argon2"

	"github.com/sluice-iot/sluice/internal/lib/pemfile"
)

func (d Digest) String() string { return hex.EncodeToString(d[:]) }

// Key tells a digest from others where few bytes have to do. 0 and 1 are of none.
func (d Digest) Key() uint64 { return max(binary.BigEndian.Uint64(d[:]), 2) }

// MarshalText and UnmarshalText are for JSON.
func (d Digest) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, d[:]), nil }

// UnmarshalText reads what MarshalText has written.
func (d *Digest) UnmarshalText(b []byte) error {
	if hex.DecodedLen(len(b)) != len(d) {
		return hex.ErrLength
	}
	_, err := hex.Decode(d[:], b)
	return err
}

// ParseFingerprint reads the SHA-256 of a certificate, with colons between the bytes or without.
func ParseFingerprint(s string) (d Digest, err error) {
	b, err := hex.DecodeString(strings.ReplaceAll(strings.TrimSpace(s), ":", ""))
	if err != nil || len(b) != len(d) {
		return d, fmt.Errorf("invalid fingerprint %.80q: use the SHA-256 of the certificate, 64 hexadecimal digits", s)
	}
	return Digest(b), nil
}

// OfCertificate is for a certificate in DER.
func OfCertificate(der []byte) Shown { return Shown{Certificate, sha256.Sum256(der)} }

// Tokens have a form of their own, so that a node knows which hash a secret needs. rand.Text has 26 letters, 130 bits.
const (
	tokenPrefix = "sdt_"
	tokenBytes  = len(tokenPrefix) + 26
)

// NewToken makes one.
func NewToken() string { return tokenPrefix + rand.Text() }

// IsToken reports whether a secret is one of ours.
func IsToken(secret string) bool {
	return len(secret) == tokenBytes && strings.HasPrefix(secret, tokenPrefix)
}

// OfToken is for a token. A fast hash does: nobody guesses 130 bits.
func OfToken(token string) Shown { return Shown{Token, sha256.Sum256([]byte(token))} }

// The work for a password, as OWASP's password storage cheat sheet wants it of Argon2id: 19 MiB, twice. Other
// figures need another Method.
const (
	passwordPasses = 2
	passwordKiB    = 19 << 10
)

// OfPassword is for a password of a device. It takes some 30 ms of CPU and 19 MiB. The salt follows from cluster and
// device, so that any node can make it.
func OfPassword(cluster, device, password string) Shown {
	salt := sha256.Sum256(fmt.Appendf(nil, "sluice device password\x00%s\x00%s", cluster, device))
	return Shown{Password, Digest(argon2.IDKey([]byte(password), salt[:], passwordPasses, passwordKiB, 1, uint32(len(Digest{}))))}
}

// OfSecret is for what a client gives as its password.
func OfSecret(cluster, device, secret string) Shown {
	if IsToken(secret) {
		return OfToken(secret)
	}
	return OfPassword(cluster, device, secret)
}

// keyBytesMax is for an RSA key of 8192 bits.
const keyBytesMax = 1100

// OfPublicKey makes a credential of a public key in PEM, whose owner signs tokens with ES256 or RS256.
func OfPublicKey(text []byte) (c Credential, err error) {
	block, err := pemfile.Single(text)
	if err != nil {
		return c, err
	}
	if block == nil {
		return c, errors.New("the public key is not PEM: it must begin with -----BEGIN PUBLIC KEY-----")
	}
	der := block.Bytes
	if block.Type == "CERTIFICATE" { // in which some tools put it
		x, err := x509.ParseCertificate(der)
		if err != nil {
			return c, fmt.Errorf("parse the certificate containing the public key: %w", err)
		}
		der = x.RawSubjectPublicKeyInfo
	}
	switch key, err := x509.ParsePKIXPublicKey(der); k := key.(type) {
	case *ecdsa.PublicKey:
		if k.Curve != elliptic.P256() {
			return c, fmt.Errorf("the public key uses curve %s: use P-256 (prime256v1)", k.Curve.Params().Name)
		}
	case *rsa.PublicKey:
		if k.N.BitLen() < 2048 || len(der) > keyBytesMax {
			return c, fmt.Errorf("the public key has %d bits: use 2048 to 8192", k.N.BitLen())
		}
	default:
		return c, fmt.Errorf("not an ES256 or RS256 public key (openssl ec -pubout derives one from a private key): %w", errors.Join(err))
	}
	return Credential{Shown: Shown{PublicKey, sha256.Sum256(der)}, Key: der}, nil
}
