package credentials

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
)

// OfPasswordHash returns the credential for the hash that another broker has made of a password. The hash itself is
// stored, because a node needs its salt. The node shows the digest only after it has verified the password.
func OfPasswordHash(device, hash string) Credential {
	digest := sha256.Sum256(fmt.Appendf(nil, "sluice password hash\x00%s\x00%s", device, hash))
	return Credential{Shown: Shown{PasswordHash, digest}, Key: []byte(hash)}
}

// hasKey reports whether credentials of the method have a Key.
func (m Method) hasKey() bool { return m == PublicKey || m == SharedKey || m == PasswordHash }

// PasswordHash returns the valid imported hash of the account, or "". There is at most one. now is in seconds.
func (a *Account) PasswordHash(now int64) string {
	for i := range a.Credentials {
		if c := &a.Credentials[i]; c.Method == PasswordHash && c.counts(now) {
			return string(c.Key)
		}
	}
	return ""
}

// replacedBy reports whether adding next removes the credential. A revoked hash stays, so that an import cannot restore it.
func (c *Credential) replacedBy(next *Credential) bool {
	return c.Method == PasswordHash && next.Method == PasswordHash && !c.Revoked && c.Shown != next.Shown
}

// addHash replaces the imported hash. Imports are repeated, so it does not undo a revocation.
func (a *Account) addHash(at device.At, c Credential) Result {
	if slices.ContainsFunc(a.Credentials, func(x Credential) bool { return x.Revoked && x.Shown == c.Shown }) {
		return Result{Outcome: Closed}
	}
	a.Credentials = slices.DeleteFunc(slices.Clone(a.Credentials), func(x Credential) bool { return x.replacedBy(&c) })
	return a.add(at, c)
}
