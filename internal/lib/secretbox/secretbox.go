// Package secretbox encrypts the secrets in a settings document with the cluster secret, so that they appear in neither the
// log, nor snapshots, nor backups.
//
// A document is a JSON object whose member "sealed" is the base64 of a 12-byte nonce and an AES-256-GCM ciphertext. The key is
// HKDF-SHA256 of the cluster secret, with the info "sluice settings v1". The package has no state.
package secretbox

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
)

// ErrKey is returned if no secret of the keyring decrypts a box.
var ErrKey = errors.New("its secrets were encrypted with a different cluster.secret")

// Keyring holds cluster secrets. The first encrypts; all that are not empty decrypt.
type Keyring []string

func aead(secret string) (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, []byte(secret), nil, "sluice settings v1", 32)
	if err != nil {
		return nil, fmt.Errorf("derive the encryption key of settings: %w", err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// Seal encrypts with the first secret.
func (k Keyring) Seal(plain []byte) ([]byte, error) {
	if len(k) == 0 || k[0] == "" {
		return nil, errors.New("storing secrets requires cluster.secret")
	}
	box, err := aead(k[0])
	if err != nil {
		return nil, err
	}
	return box.Seal(nil, nil, plain, nil), nil
}

// Open decrypts the result of Seal.
func (k Keyring) Open(sealed []byte) ([]byte, error) {
	for _, secret := range k {
		if secret == "" {
			continue
		}
		box, err := aead(secret)
		if err != nil {
			return nil, err
		}
		if plain, err := box.Open(nil, nil, sealed, nil); err == nil {
			return plain, nil
		}
	}
	return nil, ErrKey
}

// Reseal returns a document with its secrets encrypted by the first secret. It returns the document unchanged if they
// already are, or after an error.
func (k Keyring) Reseal(document string) (string, error) {
	var members map[string]json.RawMessage
	var sealed []byte
	if json.Unmarshal([]byte(document), &members) != nil || json.Unmarshal(members["sealed"], &sealed) != nil {
		return document, errors.New("the document has no encrypted secrets")
	}
	if _, err := k[:min(1, len(k))].Open(sealed); err == nil {
		return document, nil
	}
	plain, err := k.Open(sealed)
	if err == nil {
		sealed, err = k.Seal(plain)
	}
	if err != nil {
		return document, err
	}
	members["sealed"], _ = json.Marshal(sealed) // bytes always encode
	text, _ := json.Marshal(members)            // and so do members that were decoded
	return string(text), nil
}
