package credentials

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"sync"
)

// Limits of a pre-shared key. A shorter one could be guessed from a recorded handshake.
const (
	SharedKeyBytesMin = 16
	SharedKeyBytesMax = 64
)

// OfSharedKey returns the credential for a device's pre-shared key. Unlike other secrets, the key itself is stored,
// because a handshake needs it. A stored key of more than SharedKeyBytesMax is encrypted.
func OfSharedKey(device string, key []byte) Credential {
	return Credential{Shown: Shown{SharedKey, sha256.Sum256(fmt.Appendf(nil, "sluice pre-shared key\x00%s\x00%s", device, key))}, Key: key}
}

// SharedKey returns the valid key with a credential name, or the oldest valid one if name is empty. now is in seconds.
func (a *Account) SharedKey(name string, now int64) []byte {
	for i := range a.Credentials {
		if c := &a.Credentials[i]; c.Method == SharedKey && c.counts(now) && (name == "" || name == c.Name()) {
			return c.Key
		}
	}
	return nil
}

// PlainKeys asks for some pre-shared keys that are not encrypted, as a JSON list of changes that need only their encrypted key.
func PlainKeys() []byte { return []byte{askPlain} }

// plainKeysMax bounds an answer to about 1 MiB.
const plainKeysMax = 2000

// plainSearch remembers that no account has a plain key, because all nodes keep asking, and a search reads every account.
// It is not replicated.
type plainSearch struct {
	query sync.Mutex // serializes searches
	none  bool
}

// note is called for every changed row.
func (p *plainSearch) note(row string) {
	if p.none {
		a, _ := readAccount(row)
		p.none = !slices.ContainsFunc(a.Credentials, isPlainKey)
	}
}

func isPlainKey(c Credential) bool { return c.Method == SharedKey && len(c.Key) <= SharedKeyBytesMax }

func (s *Accounts) plainKeys(lock sync.Locker) (changes []Change) {
	s.plain.query.Lock()
	defer s.plain.query.Unlock()
	lock.Lock()
	known := s.plain.none
	s.plain.none = true // until the search or a change finds one
	lock.Unlock()
	if known {
		return nil
	}
	s.each(lock, func(row string) {
		if len(changes) >= plainKeysMax {
			return
		}
		a, _ := readAccount(row)
		for _, c := range a.Credentials {
			if isPlainKey(c) {
				s.plain.none = false
				changes = append(changes, Change{Do: Encrypt, Device: a.Device, Credential: Credential{Shown: c.Shown, Key: c.Key}})
			}
		}
	})
	return changes
}

// encrypt replaces the stored form of a pre-shared key, and nothing else.
func (a *Account) encrypt(with *Credential) Result {
	for i := range a.Credentials {
		if c := &a.Credentials[i]; c.Method == SharedKey && c.Shown == with.Shown {
			c.Key = with.Key
			return Result{}
		}
	}
	return Result{Outcome: Missing}
}
