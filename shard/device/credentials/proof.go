package credentials

import (
	"errors"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// Proof is what a client has shown to be a device.
type Proof struct {
	Shown   []Shown
	Vouched bool // its certificate has the name of the device, and is of an authority that the node trusts
}

const vouchedFlag = 1

// Append encodes a proof. One with nothing in it is of a client that claims to be no device of the shard.
func (p *Proof) Append(b []byte) []byte {
	flags := byte(0)
	if p.Vouched {
		flags = vouchedFlag
	}
	b = append(b, flags)
	for _, s := range p.Shown {
		b = append(append(b, byte(s.Method)), s.Digest[:]...)
	}
	return b
}

func readProof(r *wire.Reader) (p Proof) {
	p.Vouched = r.Byte()&vouchedFlag != 0
	for r.Err() == nil && r.Len() > 0 {
		s := Shown{Method: Method(r.Byte())}
		copy(s.Digest[:], r.Bytes(len(s.Digest)))
		p.Shown = append(p.Shown, s)
	}
	return p
}

func (p *Proof) nothing() bool { return len(p.Shown) == 0 && !p.Vouched }

// Verdict is what an account says to a proof. The numbers travel between nodes.
type Verdict byte

// The verdicts.
const (
	Unknown  Verdict = 0 // there is no such account
	Accepted Verdict = 1
	Refused  Verdict = 2
	First    Verdict = 3 // accepted, with a credential that is pending: Use says so
)

var errVerdict = errors.New("malformed login verdict")

// ReadVerdict reads the response to Check.
func ReadVerdict(response []byte) (Verdict, error) {
	if len(response) != 1 || Verdict(response[0]) > First {
		return Refused, errVerdict
	}
	return Verdict(response[0]), nil
}

// judge compares a proof with an account.
func (a *Account) judge(p *Proof, now int64) Verdict {
	if a.State != Enabled {
		return Refused
	}
	vouched, accepted, first := p.Vouched, false, false
	for i := range a.Credentials {
		c := &a.Credentials[i]
		for _, s := range p.Shown {
			if s != c.Shown { // digests: what the time of the comparison tells is of no use
				continue
			}
			if c.Revoked {
				return Refused
			}
			if c.counts(now / 1_000_000) {
				accepted, first = true, first || c.Pending
			} else { // the cluster has ended it earlier than the authority that vouches
				vouched = false
			}
		}
	}
	switch {
	case first:
		return First
	case accepted, vouched:
		return Accepted
	}
	return Refused
}

// Judge is the verdict on a client that claims to be a device of this shard. now is in microseconds.
func (s *Accounts) Judge(device string, p *Proof, now int64) Verdict {
	if s.Barred != nil && s.Barred(device) {
		return Refused
	}
	a, ok := s.account(device)
	if !ok {
		if p.Vouched {
			return Accepted
		}
		return Unknown
	}
	return a.judge(p, now)
}

// Admit says whether a client may have an id, given its encoded proof, and whether the id is that of its device. Who
// claims to be no device may have every id that is none. It is called as a request is applied, and notes the first use of a
// credential.
func (s *Accounts) Admit(client string, proof []byte, now int64) (ok, own bool) {
	r := wire.NewReader(proof)
	p := readProof(r)
	switch {
	case r.Err() != nil:
		return false, false
	case s.Barred != nil && s.Barred(client):
		return true, false // the session refuses it, and says why
	case !p.nothing():
		verdict := s.Judge(client, &p, now)
		if verdict == First {
			a, _ := s.account(client)
			a.use(&p, now)
			s.accounts.put(a.row())
		}
		own = verdict == Accepted || verdict == First
		return own, own
	}
	_, taken := s.accounts.find(client)
	return !taken, false
}
