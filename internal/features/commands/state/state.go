package state

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/google/btree"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// Kind is the number of the component.
const Kind device.Kind = 14

// Devices is what the shard knows of a device otherwise.
type Devices interface {
	// Known reports whether anything was ever heard or said of it.
	Known(id string) bool
	Retired(id string) bool
}

// State is the commands of one shard.
type State struct {
	Budget *device.Budget // may be nil

	devices Devices
	notify  device.Notify

	// The same commands in several orders. A clone of a tree is free, which is what queries and snapshots read.
	byID     *tree // all, by id and device
	byDevice *tree // all, by device and number
	open     *tree // those that have not ended, by device and number
	timers   *tree // the same, by when they need the clock
	ended    *tree // the others, by when they are let go

	users    map[*Spec]int // how many commands have it
	bytes    int
	bytesMax int
}

type tree = btree.BTreeG[*Command]

// degree is half of what a node of a tree holds: little to copy while a clone is read.
const degree = 16

// New returns a state without commands.
func New(devices Devices, notify device.Notify) *State {
	byID := func(a, b *Command) bool {
		return cmp.Or(strings.Compare(a.ID, b.ID), strings.Compare(a.Device, b.Device)) < 0
	}
	byDevice := func(a, b *Command) bool { return Compare(a, b) < 0 }
	byDue := func(a, b *Command) bool {
		if a.due != b.due {
			return a.due < b.due
		}
		return cmp.Or(cmp.Compare(a.Seq, b.Seq), strings.Compare(a.Device, b.Device)) < 0
	}
	return &State{
		devices: devices, notify: notify, users: map[*Spec]int{}, bytesMax: BytesMax,
		byID: btree.NewG(degree, byID), byDevice: btree.NewG(degree, byDevice), open: btree.NewG(degree, byDevice),
		timers: btree.NewG(degree, byDue), ended: btree.NewG(degree, byDue),
	}
}

// Compare is the order of lists: by device, and the commands of one as they were sent.
func Compare(a, b *Command) int {
	return cmp.Or(strings.Compare(a.Device, b.Device), cmp.Compare(a.Seq, b.Seq))
}

// What a command and a Spec take beside their texts: the struct, and its places in trees and the map.
const (
	commandOverhead = 300
	specOverhead    = 150
)

func (c *Command) size() int {
	return commandOverhead + len(c.Device) + len(c.Code) + len(c.Reason) + len(c.Result)
}

func (s *Spec) size() int {
	return specOverhead + len(s.ID) + len(s.Name) + len(s.ContentType) + len(s.Payload)
}

// put takes a command in, in the place of its earlier version if there is one.
func (s *State) put(c *Command) {
	if old, was := s.byID.ReplaceOrInsert(c); was {
		s.unlist(old)
	} else if s.users[c.Spec]++; s.users[c.Spec] == 1 {
		s.bytes += c.Spec.size()
	}
	s.bytes += c.size()
	s.byDevice.ReplaceOrInsert(c)
	if c.Ended() {
		s.ended.ReplaceOrInsert(c)
		return
	}
	s.open.ReplaceOrInsert(c)
	s.timers.ReplaceOrInsert(c)
}

func (s *State) unlist(c *Command) {
	s.bytes -= c.size()
	if c.Ended() {
		s.ended.Delete(c)
		return
	}
	s.open.Delete(c)
	s.timers.Delete(c)
}

func (s *State) remove(c *Command) {
	s.unlist(c)
	s.byID.Delete(c)
	s.byDevice.Delete(c)
	if s.users[c.Spec]--; s.users[c.Spec] == 0 {
		delete(s.users, c.Spec)
		s.bytes -= c.Spec.size()
	}
}

// find returns nil for a command that is not there.
func (s *State) find(dev, id string) *Command {
	c, _ := s.byID.Get(&Command{Spec: &Spec{ID: id}, Device: dev})
	return c
}

// ofDevice lists what a tree in the order of devices has of one.
func ofDevice(t *tree, dev string) (list []*Command) {
	t.AscendGreaterOrEqual(&Command{Device: dev}, func(c *Command) bool {
		if c.Device == dev {
			list = append(list, c)
		}
		return c.Device == dev
	})
	return list
}

// room reports whether more bytes fit below a bound, and lets the oldest commands go for them that have ended.
func (s *State) room(now int64, more, bound int) bool {
	for s.bytes+more > bound {
		oldest, ok := s.ended.Min()
		if !ok || oldest.Updated+KeepMin.Microseconds() > now {
			return false
		}
		s.remove(oldest)
	}
	return true
}

// The first byte of a request.
const (
	opSend = iota + 1
	opTake
	opReport
	opCancel
	opCancelAll
	opBatch
)

func request(op byte) []byte { return append(device.Request(Kind, feature.Management), op) }

// Apply implements device.Component.
func (s *State) Apply(at device.At, request []byte) ([]byte, error) {
	r := wire.NewReader(request)
	switch op := r.Byte(); op {
	case opSend:
		return s.send(at, r)
	case opTake:
		return s.take(at, r)
	case opReport:
		return s.report(at, r)
	case opCancel:
		return s.cancel(at, r)
	case opCancelAll:
		return s.cancelAll(at, r)
	case opBatch:
		return s.batch(at, r)
	default:
		return nil, fmt.Errorf("%w: %w", format.Unknown("command operation %d", op), device.ErrInvalid)
	}
}

func malformed(what string) error {
	return fmt.Errorf("decode %s: truncated or over a limit: %w", what, device.ErrInvalid)
}

// Bytes estimates the memory of all commands.
func (s *State) Bytes() int { return s.bytes }

// Empty implements device.Sparse.
func (s *State) Empty() bool { return s.byID.Len() == 0 }

// Forget implements device.Forgetter.
func (s *State) Forget(_ device.At, id string, _ bool) {
	for _, c := range ofDevice(s.byDevice, id) {
		s.remove(c)
	}
}
