package credentials

import (
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
)

// Leaving is connections that have to end on all nodes, because their credential is none any more. It stays until the
// leader of the shard has seen to that, whoever leads.
type Leaving struct {
	Device string
	Key    uint64 // of the digest, 0 is all
	Number uint64 // grows with time
	Since  int64  // microseconds
}

// leavingMax bounds them. A node that is away keeps some for long; they are the oldest.
const leavingMax = 1 << 14

// Leaving lists them, the oldest first.
func (s *Accounts) Leaving() []Leaving { return slices.Clone(s.leaving) }

// follow notes what a change means for open connections. had are the credentials of before.
func (s *Accounts) follow(at device.At, a *Account, c *Change, had []Credential) {
	key := uint64(0)
	switch c.Do {
	case Use, Encrypt:
		return
	case Add, Learn, Issue, Renew, Enroll, Enable:
		for i := range had {
			if had[i].replacedBy(&c.Credential) {
				s.leave(Leaving{a.Device, had[i].Digest.Key(), at.Serial(), at.Now})
			}
		}
		if a.State != Enabled || s.Barred != nil && s.Barred(a.Device) { // it still may not log in
			return
		}
		s.stay(func(x *Leaving) bool {
			return x.Device == a.Device && (x.Key == 0 || x.Key == c.Credential.Digest.Key())
		})
		return
	case Delete:
		for i := range had { // if the device is registered again at once, those of before still have to go
			s.leaving = append(s.leaving, Leaving{a.Device, had[i].Digest.Key(), at.Serial(), at.Now})
		}
	case Revoke:
		for i := range a.Credentials {
			if a.Credentials[i].Number == c.Credential.Number {
				key = a.Credentials[i].Digest.Key()
			}
		}
	}
	s.leave(Leaving{a.Device, key, at.Serial(), at.Now})
}

func (s *Accounts) leave(x Leaving) {
	s.leaving = append(s.leaving, x)
	if n := len(s.leaving) - leavingMax; n > 0 {
		s.leaving = slices.Delete(s.leaving, 0, n)
	}
}

// stay takes those out that are done with.
func (s *Accounts) stay(done func(*Leaving) bool) {
	s.leaving = slices.DeleteFunc(s.leaving, func(x Leaving) bool { return done(&x) })
}
