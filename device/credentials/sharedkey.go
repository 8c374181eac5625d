package credentials

import (
	"crypto/sha256"
	"fmt"
)

// Limits of a pre-shared key. A shorter one could be guessed from a recorded handshake.
const (
	SharedKeyBytesMin = 16
	SharedKeyBytesMax = 64
)

// OfSharedKey returns the credential for a device's pre-shared key. Unlike other secrets, the key itself is stored,
// because a handshake needs it.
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
