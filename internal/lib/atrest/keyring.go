package atrest

import (
	"errors"
	"fmt"
	"strings"
)

// ErrKey is wrapped by errors about intact data whose operator key is not in the keyring.
var ErrKey = errors.New("the encryption key is missing")

// Key is an operator key.
type Key struct {
	ID     string // idBytes characters
	Secret [32]byte
}

// Keyring has the operator keys of a node. A nil Keyring has none, and writes plain text.
type Keyring struct {
	keys    []Key
	encrypt bool
}

// NewKeyring returns a keyring that reads with all keys, and writes with the first one if encrypt is set.
func NewKeyring(keys []Key, encrypt bool) *Keyring {
	if len(keys) == 0 {
		return nil
	}
	return &Keyring{keys: keys, encrypt: encrypt}
}

// Current is the id of the key that new files get, "" for plain text.
func (k *Keyring) Current() string {
	if k == nil || !k.encrypt {
		return ""
	}
	return k.keys[0].ID
}

// String keeps the keys out of logs.
func (k *Keyring) String() string {
	if k == nil {
		return "no key"
	}
	ids := make([]string, len(k.keys))
	for i := range k.keys {
		ids[i] = k.keys[i].ID
	}
	return strings.Join(ids, ", ")
}

func (k *Keyring) find(id string) (*Key, error) {
	for i := 0; k != nil && i < len(k.keys); i++ {
		if k.keys[i].ID == id {
			return &k.keys[i], nil
		}
	}
	return nil, fmt.Errorf("%w: need key %s, have %s: add it after the first line of wal.encryption.key_file", ErrKey, id, k)
}
