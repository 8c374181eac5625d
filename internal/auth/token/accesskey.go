package token

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// A token can also be a key for AWS Signature Version 4: its secret access key is the token itself. A signature cannot be
// checked against a hash, so the document of such a token has the secret too, encrypted with a key that is derived from
// the secret of the cluster.

const accessKeyPrefix = "SLUICE"

// ErrSealed is the error for an access key that none of the cluster's secrets decrypts.
var ErrSealed = errors.New("it is encrypted with another cluster.secret: start a node with that one as cluster.other_secret, or create a new token")

// AccessKeyID is the id of the token's access key, "" if it has none.
func (t *Token) AccessKeyID() string {
	if t.Sealed == nil {
		return ""
	}
	return accessKeyPrefix + t.ID
}

// Keyring has the secrets of a cluster. The first one encrypts, and all that are not empty decrypt.
type Keyring []string

func aead(clusterSecret string) (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, []byte(clusterSecret), nil, "sluice access key v1", 32)
	if err != nil {
		return nil, fmt.Errorf("derive the encryption key of access keys: %w", err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// Seal gives a token an access key. secret is the one that Make has returned with it.
func (k Keyring) Seal(t *Token, secret string) error {
	if len(k) == 0 || k[0] == "" {
		return errors.New("access keys require cluster.secret")
	}
	box, err := aead(k[0])
	if err == nil {
		t.Sealed = box.Seal(nil, nil, []byte(secret), []byte(t.ID))
	}
	return err
}

// open also reports whether the first secret has decrypted the key.
func (k Keyring) open(t *Token) (secret string, current bool, err error) {
	for i, clusterSecret := range k {
		if clusterSecret == "" {
			continue
		}
		box, err := aead(clusterSecret)
		if err != nil {
			return "", false, err
		}
		if b, err := box.Open(nil, nil, t.Sealed, []byte(t.ID)); err == nil {
			return string(b), i == 0, nil
		}
	}
	return "", false, ErrSealed
}

// Reseal returns the document of a token with its access key encrypted by the first secret. A document that needs no
// change is returned as it is, and so is any after an error.
func (k Keyring) Reseal(text string) (string, error) {
	t, err := Parse(text)
	if err != nil || t.Sealed == nil {
		return text, err
	}
	secret, current, err := k.open(&t)
	if err != nil || current {
		return text, err
	}
	if err := k.Seal(&t, secret); err != nil {
		return text, err
	}
	return t.Text(), nil
}

// HasAccessKeys reports whether any of the documents has an access key.
func HasAccessKeys(texts map[string]string) bool {
	for _, text := range texts {
		if t, err := Parse(text); err == nil && t.Sealed != nil {
			return true
		}
	}
	return false
}

// UseKeyring sets the secrets that decrypt access keys. It is called before the first Set.
func (t *Tokens) UseKeyring(k Keyring) { t.keyring = k }

// Secret returns the secret access key of an access key id, which is a token for Find. The error wraps ErrUnknown or ErrSealed.
func (t *Tokens) Secret(accessKeyID string) (string, error) {
	id, ok := strings.CutPrefix(accessKeyID, accessKeyPrefix)
	switch k := (*t.byID.Load())[id]; {
	case !ok || k == nil || k.Sealed == nil:
		return "", fmt.Errorf("%w; AWS account keys are not valid here, create a key with sluice token create --aws", ErrUnknown)
	case k.secret == "":
		return "", fmt.Errorf("cannot use the access key: %w", ErrSealed)
	default:
		return k.secret, nil
	}
}

// Documents are the settings of the cluster. They are implemented by *settings.Settings.
type Documents interface {
	Texts(ctx context.Context, kind string) map[string]string
	Change(ctx context.Context, kind, name string, edit func(old string) (string, error)) error
}

// resealEvery spaces the attempts while there is no quorum.
const resealEvery = time.Second

// Reseal encrypts all access keys with the node's first secret, so that the other one can be retired. It returns when that
// is done or ctx ends. A node does it once after its start: while the secret changes, the last node to start has the new one.
func (t *Tokens) Reseal(ctx context.Context, docs Documents) {
	if len(t.keyring) < 2 || t.keyring[1] == "" {
		return
	}
	for !t.resealAll(ctx, docs) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(resealEvery):
		}
	}
}

func (t *Tokens) resealAll(ctx context.Context, docs Documents) (done bool) {
	for name, text := range docs.Texts(ctx, Kind) {
		if next, _ := t.keyring.Reseal(text); next == text {
			continue
		}
		err := docs.Change(ctx, Kind, name, func(old string) (string, error) {
			if next, _ := t.keyring.Reseal(old); next != old { // Troubles names a key that does not decrypt
				return next, nil
			}
			return "", errSaved
		})
		if err != nil && !errors.Is(err, errSaved) {
			return false
		}
	}
	return true
}

// KeyTroubles names the tokens whose access keys this node cannot decrypt.
func (t *Tokens) KeyTroubles() (out []string) {
	for _, k := range *t.byID.Load() {
		if k.Sealed != nil && k.secret == "" {
			out = append(out, fmt.Sprintf("the AWS access key of token %s is unusable: %v", k.name, ErrSealed))
		}
	}
	slices.Sort(out)
	return out
}
