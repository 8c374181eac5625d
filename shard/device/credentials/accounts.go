package credentials

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// Kind is the number of the component.
const Kind device.Kind = 11

// Accounts are those of the devices of a shard.
type Accounts struct {
	Budget *device.Budget // may be nil

	accounts table // device -> account
	devices  table // digest -> device of any shard
	leaving  []Leaving
	claims   map[string]claim
	expiries expiries
	plain    plainSearch

	ended func(at device.At, id string) // the device was deleted
	// Left is called when a deleted device has no connection any more. It may have said something until then.
	Left func(id string)
	// Barred says whether a device may not log in, whatever it shows. Disabled is called when its account is. Both may be nil.
	Barred   func(id string) bool
	Disabled func(at device.At, id string)
}

// New returns the component before the first account. ended is called when a device is deleted.
func New(ended func(at device.At, id string)) *Accounts {
	s := &Accounts{accounts: newTable(deviceKey), devices: newTable(digestKey), claims: map[string]claim{}, ended: ended}
	s.accounts.onPut = func(row string) {
		s.expiries.note(row)
		s.plain.note(row)
	}
	return s
}

// deviceKey and digestKey find the keys in the rows.
func deviceKey(row string) string {
	n, at := uint64(0), 0
	for shift := 0; ; shift += 7 { // as wire.Reader does, without a copy
		b := row[at]
		n |= uint64(b&0x7f) << shift
		if at++; b < 0x80 {
			return row[at : at+int(n)]
		}
	}
}

// digestKeyBytes of a digest tell it from all others.
const digestKeyBytes = 16

func digestKey(row string) string { return row[:digestKeyBytes] }

// HasOnlyPasswords reports whether an account has credentials, and all of them are passwords.
func (s *Accounts) HasOnlyPasswords(id string) bool {
	a, _ := s.account(id)
	other := func(c Credential) bool { return c.Method != Password && c.Method != PasswordHash }
	return len(a.Credentials) > 0 && !slices.ContainsFunc(a.Credentials, other)
}

// Deleted reports whether a device was deleted and has not been registered again.
func (s *Accounts) Deleted(id string) bool {
	a, ok := s.account(id)
	return ok && a.State == Deleted
}

func (s *Accounts) account(id string) (Account, bool) {
	row, ok := s.accounts.find(id)
	if !ok {
		return Account{}, false
	}
	a, err := readAccount(row)
	return a, err == nil // put and read let nothing else in
}

// Empty implements device.Sparse.
func (s *Accounts) Empty() bool {
	return s.accounts.rows.Len()+s.devices.rows.Len() == 0 && len(s.leaving)+len(s.claims) == 0
}

// Due implements device.Component.
func (s *Accounts) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (s *Accounts) Tick(device.At, int64) {}

// The questions, by their first byte.
const (
	askAccount = 'a'
	askList    = 'l'
	askJudge   = 'j'
	askDevice  = 'd'
	askClaims  = 'c'
	askExpired = 'e'
	askPlain   = 'p'
)

// Page selects accounts in the order of their devices.
type Page struct {
	After string
	Limit int
	Ends  int64 // seconds: only those that have nothing to log in with from then on; 0 is all
}

// Of asks for the [Account] of a device, as JSON; device.ErrNotFound if it has none. Digests of secrets are left out.
func Of(id string) []byte { return append([]byte{askAccount}, id...) }

// List asks for a list of them.
func List(p Page) []byte {
	return append(wire.AppendInt(wire.AppendUint([]byte{askList}, uint64(p.Limit)), p.Ends), p.After...)
}

// Judge asks for the [Verdict] on a client that is connected as something else. now is in microseconds.
func Judge(id string, p *Proof, now int64) []byte {
	return p.Append(wire.AppendInt(wire.AppendString([]byte{askJudge}, id), now))
}

// DeviceOf asks for the device with a digest, "" if none is known.
func DeviceOf(d Digest) []byte { return append([]byte{askDevice}, d[:]...) }

// Query implements device.Component.
func (s *Accounts) Query(lock sync.Locker, request []byte) ([]byte, error) {
	r := wire.NewReader(request)
	switch r.Byte() {
	case askAccount:
		lock.Lock()
		a, ok := s.account(string(r.Rest()))
		lock.Unlock()
		if !ok {
			return nil, fmt.Errorf("device %q has no credentials: %w", r.Rest(), device.ErrNotFound)
		}
		return json.Marshal(a.public())
	case askList:
		p := Page{Limit: int(r.Uint()), Ends: r.Int()}
		p.After = string(r.Rest())
		if r.Err() != nil {
			return nil, r.Err()
		}
		return json.Marshal(s.list(lock, &p))
	case askJudge:
		id, now := r.String(), r.Int()
		p := readProof(r)
		if r.Err() != nil {
			return nil, r.Err()
		}
		lock.Lock()
		defer lock.Unlock()
		return []byte{byte(s.Judge(id, &p, now))}, nil
	case askDevice:
		key := r.Bytes(digestKeyBytes)
		lock.Lock()
		defer lock.Unlock()
		if row, ok := s.devices.find(string(key)); ok {
			return []byte(row[digestKeyBytes:]), nil
		}
		return nil, r.Err()
	case askExpired:
		return s.expired(lock, r)
	case askPlain:
		return json.Marshal(s.plainKeys(lock))
	case askClaims:
		lock.Lock()
		defer lock.Unlock()
		return json.Marshal(s.brought())
	}
	return nil, format.Unknown("credentials query")
}

// public is an account without what belongs to its secrets.
func (a *Account) public() *Account {
	for i := range a.Credentials {
		if c := &a.Credentials[i]; c.Method != Certificate {
			c.Digest = Digest{}
		}
	}
	return a
}

// listAtOnce is how many accounts are read while entries wait: about 100 us.
const listAtOnce = 512

// each looks at all accounts, some at a time.
func (s *Accounts) each(lock sync.Locker, look func(row string)) {
	for i, n := uint32(0), uint32(1); i < n; {
		lock.Lock()
		n = s.accounts.rows.Len() // none is removed
		for to := min(i+listAtOnce, n); i < to; i++ {
			look(*s.accounts.rows.Peek(i))
		}
		lock.Unlock()
	}
}

func (s *Accounts) list(lock sync.Locker, p *Page) []*Account {
	var ids []string
	s.each(lock, func(row string) {
		if id := deviceKey(row); id > p.After {
			if a := (Account{}); p.Ends > 0 {
				a, _ = readAccount(row)
				if end, ok := a.end(); !ok || end > p.Ends {
					return
				}
			}
			ids = append(ids, id)
		}
	})
	slices.Sort(ids)
	out := []*Account{}
	for part := range slices.Chunk(ids[:min(p.Limit, len(ids))], listAtOnce) {
		lock.Lock()
		for _, id := range part {
			a, _ := s.account(id)
			out = append(out, a.public())
		}
		lock.Unlock()
	}
	return out
}

// View implements device.Component.
func (s *Accounts) View(sync.Locker, uint32) (device.View, uint64) {
	return &view{s, s.accounts.rows.View(), s.devices.rows.View(), slices.Clone(s.leaving), maps.Clone(s.claims)}, 1
}

type view struct {
	s                 *Accounts
	accounts, devices device.ColumnView[string]
	leaving           []Leaving
	claims            map[string]claim
}

// Release implements device.View.
func (v *view) Release() {
	v.s.accounts.rows.Release()
	v.s.devices.rows.Release()
}

// Write implements device.View.
func (v *view) Write(w device.Writer) error {
	b := wire.AppendUint(wire.AppendUint(nil, uint64(v.accounts.Len())), uint64(v.devices.Len()))
	b = wire.AppendUint(b, uint64(len(v.leaving)))
	for _, x := range v.leaving {
		b = wire.AppendUint(wire.AppendString(b, x.Device), x.Key)
		b = wire.AppendInt(wire.AppendUint(b, x.Number), x.Since)
	}
	err := w.Section(appendClaims(b, v.claims))
	if err == nil {
		err = write(w, &v.accounts)
	}
	if err == nil {
		err = write(w, &v.devices)
	}
	return err
}

// Restore implements device.Component.
func (s *Accounts) Restore(_ uint64, r device.Reader) error {
	var accounts, devices uint64
	err := r.Section("account counters", func(in *wire.Reader) error {
		accounts, devices = in.Uint(), in.Uint()
		for range in.Count(4) {
			s.leaving = append(s.leaving, Leaving{Device: in.String(), Key: in.Uint(), Number: in.Uint(), Since: in.Int()})
		}
		s.claims = readClaims(in)
		return nil
	})
	switch {
	case err != nil:
		return err
	case max(accounts, devices) >= uint64(device.None):
		return fmt.Errorf("%d accounts and %d digests: %w", accounts, devices, wire.ErrShort)
	}
	err = s.accounts.read(r, "accounts", uint32(accounts), func(row string) error {
		_, err := readAccount(row)
		return err
	})
	if err != nil {
		return err
	}
	return s.devices.read(r, "digest index", uint32(devices), func(row string) error {
		if len(row) <= digestKeyBytes {
			return wire.ErrShort
		}
		return nil
	})
}
