package firmware

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/pemfile"
)

// KeysMax bounds the keys that a cluster trusts.
const KeysMax = 64

// NewKey makes a key, and returns both halves in PEM, as OpenSSL reads them.
func NewKey() (private, public []byte, err error) {
	pub, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), encodePublic(pub), nil
}

func encodePublic(key ed25519.PublicKey) []byte {
	der, _ := x509.MarshalPKIXPublicKey(key) // fails only for types of keys that it does not know
	return pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})
}

// ParsePrivateKey reads an ed25519 key in PEM (PKCS #8).
func ParsePrivateKey(text []byte) (ed25519.PrivateKey, error) {
	block, _ := pem.Decode(text)
	if block == nil || block.Type != "PRIVATE KEY" {
		return nil, invalid("not an unencrypted PEM private key: create one with sluice firmware key new")
	}
	parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if key, ok := parsed.(ed25519.PrivateKey); ok && err == nil {
		return key, nil
	}
	return nil, invalid("not an ed25519 private key: create one with sluice firmware key new")
}

// ParsePublicKey reads an ed25519 key in PEM.
func ParsePublicKey(text []byte) (ed25519.PublicKey, error) {
	block, _ := pem.Decode(text)
	if block == nil || block.Type != "PUBLIC KEY" {
		return nil, invalid("not a PEM public key: extract it with openssl pkey -pubout, and do not upload the private key")
	}
	parsed, err := x509.ParsePKIXPublicKey(block.Bytes)
	if key, ok := parsed.(ed25519.PublicKey); ok && err == nil {
		return key, nil
	}
	return nil, invalid("not an ed25519 public key: create one with sluice firmware key new")
}

// CheckKey is the settings.Kind.Check of [KeysKind].
func CheckKey(texts map[string]string, name string) error {
	if !fileForm.MatchString(name) {
		return fmt.Errorf("invalid key name %q: use letters, digits and . _ + ~ -", name)
	}
	if _, err := pemfile.Single([]byte(texts[name])); err != nil {
		return err
	}
	_, err := ParsePublicKey([]byte(texts[name]))
	return err
}

func fingerprint(key ed25519.PublicKey) string {
	sum := sha256.Sum256(key)
	return hex.EncodeToString(sum[:])
}
