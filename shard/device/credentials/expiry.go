package credentials

import (
	"encoding/json"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// expiryWindow is how far ahead, in seconds, one pass over all accounts looks. A pass over a million takes about 0.2 s.
const expiryWindow = 600

// Expired asks for the credentials that have expired after since and up to until, in seconds. The answer is a JSON list of [Leaving].
func Expired(since, until int64) []byte {
	return wire.AppendInt(wire.AppendInt([]byte{askExpired}, since), until)
}

// expiries indexes the accounts with a credential that expires within a window. It is a cache, and not part of the replicated state.
type expiries struct {
	query sync.Mutex // held while a query fills or reads the index

	// The lock of the shard guards these.
	from, to int64
	entries  []expiry
}

type expiry struct {
	at     int64
	device string
}

// note adds the account of a row. It is called for every changed row, so entries can be outdated or repeated.
func (x *expiries) note(row string) {
	if x.to == 0 {
		return
	}
	a, _ := readAccount(row)
	for i := range a.Credentials {
		if at := a.Credentials[i].Expires; at > x.from && at <= x.to {
			x.entries = append(x.entries, expiry{at, a.Device})
		}
	}
}

func (s *Accounts) expired(lock sync.Locker, r *wire.Reader) ([]byte, error) {
	since, until := r.Int(), r.Int()
	if r.Err() != nil {
		return nil, r.Err()
	}
	x := &s.expiries
	x.query.Lock()
	defer x.query.Unlock()
	if since < x.from || until > x.to {
		lock.Lock()
		x.from = max(0, since-expiryWindow) // other nodes may ask for an earlier time
		x.to = until + expiryWindow
		x.entries = nil
		lock.Unlock()
		s.each(lock, x.note)
	}
	lock.Lock()
	entries := x.entries // later changes only append
	lock.Unlock()
	var devices []string
	for _, e := range entries {
		if e.at > since && e.at <= until {
			devices = append(devices, e.device)
		}
	}
	slices.Sort(devices)
	found := []Leaving{}
	for part := range slices.Chunk(slices.Compact(devices), listAtOnce) {
		lock.Lock()
		for _, id := range part {
			a, _ := s.account(id)
			for i := range a.Credentials {
				if c := &a.Credentials[i]; c.Expires > since && c.Expires <= until {
					found = append(found, Leaving{Device: id, Key: c.Digest.Key()})
				}
			}
		}
		lock.Unlock()
	}
	return json.Marshal(found)
}
