// Package actions is the component of a shard that remembers, for each client of hawkBit, what that protocol has and jobs
// have not: which update the device believes to be at work on, until it has closed it or acknowledged its end, and whether
// the device has told its attributes since it was last updated. Other devices cost nothing. ../../FORMAT.md has the bytes.
package actions

import (
	"fmt"
	"sync"

	"github.com/google/btree"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// Kind is the number of the component.
const Kind device.Kind = 18

// Controller is what is known of one client.
type Controller struct {
	Device    string
	Job       string // of its open action, "" for none
	Number    int    // of the attempt
	Described bool   // its attributes are known
}

// The requests. The numbers are in the log.
const (
	opOpen      = 1
	opClose     = 2
	opDescribed = 3
)

func request(op byte, c Controller) []byte {
	return c.append(append(device.Request(Kind, feature.Management), op))
}

// Open is the request to note that a device has been given an action.
func Open(id, job string, number int) []byte {
	return request(opOpen, Controller{Device: id, Job: job, Number: number})
}

// Close is the request to note that the device knows of its end, and that its attributes may have changed with it.
func Close(id, job string, number int) []byte {
	return request(opClose, Controller{Device: id, Job: job, Number: number})
}

// Described is the request to note that a device has told its attributes.
func Described(id string) []byte { return request(opDescribed, Controller{Device: id}) }

func (c Controller) append(b []byte) []byte {
	return wire.AppendBool(wire.AppendUint(wire.AppendString(wire.AppendString(b, c.Device), c.Job), uint64(c.Number)), c.Described)
}

func read(r *wire.Reader) Controller {
	return Controller{Device: r.String(), Job: r.String(), Number: int(uint32(r.Uint())), Described: r.Bool()}
}

// Read reads the response to a query, which is the id of a device.
func Read(response []byte) (Controller, error) {
	r := wire.NewReader(response)
	return read(r), r.Err()
}

// State has the clients among a shard's devices.
type State struct{ all *btree.BTreeG[Controller] }

// New returns the component before the first client.
func New() *State {
	return &State{btree.NewG(16, func(a, b Controller) bool { return a.Device < b.Device })}
}

func (s *State) get(id string) Controller {
	c, _ := s.all.Get(Controller{Device: id})
	c.Device = id
	return c
}

// Apply implements device.Component.
func (s *State) Apply(_ device.At, request []byte) ([]byte, error) {
	r := wire.NewReader(request)
	op, q := r.Byte(), read(r)
	if r.Err() != nil || op < opOpen || op > opDescribed {
		return nil, fmt.Errorf("decode hawkBit client request: %w", device.ErrInvalid)
	}
	c := s.get(q.Device)
	switch {
	case op == opOpen:
		c.Job, c.Number = q.Job, q.Number
	case op == opDescribed:
		c.Described = true
	case c.Job == q.Job && c.Number == q.Number:
		s.all.Delete(c)
		return nil, nil
	default:
		return nil, nil
	}
	s.all.ReplaceOrInsert(c)
	return nil, nil
}

// Query implements device.Component.
func (s *State) Query(lock sync.Locker, id []byte) ([]byte, error) {
	lock.Lock()
	defer lock.Unlock()
	return s.get(string(id)).append(nil), nil
}

// Forget implements device.Forgetter.
func (s *State) Forget(_ device.At, id string, _ bool) { s.all.Delete(Controller{Device: id}) }

// Empty implements device.Sparse.
func (s *State) Empty() bool { return s.all.Len() == 0 }

// Due implements device.Component: nothing waits for a time.
func (s *State) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (s *State) Tick(device.At, int64) {}

// View implements device.Component.
func (s *State) View(sync.Locker, uint32) (device.View, uint64) { return view{s.all.Clone()}, 1 }

type view struct{ all *btree.BTreeG[Controller] }

// Release implements device.View.
func (view) Release() {}

// Write implements device.View.
func (v view) Write(w device.Writer) error {
	if err := w.Section(wire.AppendUint(nil, uint64(v.all.Len()))); err != nil {
		return err
	}
	from := Controller{}
	return w.Records(uint32(v.all.Len()), func(b []byte, _ uint32) []byte {
		v.all.AscendGreaterOrEqual(from, func(c Controller) bool {
			b, from.Device = c.append(b), c.Device+"\x00"
			return false
		})
		return b
	}, func(uint32) {})
}

// Restore implements device.Component.
func (s *State) Restore(_ uint64, r device.Reader) error {
	var n uint32
	if err := r.Section("number of hawkBit clients", func(in *wire.Reader) error { n = uint32(in.Uint()); return nil }); err != nil {
		return err
	}
	return r.Records("hawkBit clients", n, func(in *wire.Reader, _ uint32) error {
		s.all.ReplaceOrInsert(read(in))
		return nil
	})
}

// Take implements device.Taker.
func (s *State) Take(from device.Component, m *device.Move) {
	from.(*State).all.Ascend(func(c Controller) bool {
		if m.Has(c.Device) {
			s.all.ReplaceOrInsert(c)
		}
		return true
	})
}
