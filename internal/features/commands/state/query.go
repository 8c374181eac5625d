package state

import (
	"fmt"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// The first byte of a question.
const (
	askList = iota + 1
	askCounts
	askTakeable
)

// ListedBytesMax is the largest payload or result that a list has. A command that is asked for by device and id has all.
const ListedBytesMax = 1 << 10

// Selection is a question for commands in the order of [Compare]. Fields that are zero select all.
type Selection struct {
	Device, ID string
	Statuses   StatusSet
	// The list goes on behind this command.
	AfterDevice string
	AfterSeq    uint64
	Limit       int // > 0
}

// StatusSet has a bit for each Status.
type StatusSet uint16

// Open are the statuses of commands that have not ended.
const Open StatusSet = 1<<Succeeded - 1

// selects leaves a final Delivered out of a set that has all open statuses.
func (set StatusSet) selects(c *Command) bool {
	if set&Open == Open && c.Status == Delivered {
		return !c.Ended()
	}
	return set == 0 || set&(1<<c.Status) != 0
}

// Question encodes it.
func (q *Selection) Question() []byte {
	b := wire.AppendUint(wire.AppendString(wire.AppendString([]byte{askList}, q.Device), q.ID), uint64(q.Statuses))
	return wire.AppendUint(wire.AppendUint(wire.AppendString(b, q.AfterDevice), q.AfterSeq), uint64(q.Limit))
}

// Counts are commands by their Status.
type Counts [Statuses]int

// Count is a question for the Counts of the commands of an id.
func Count(id string) []byte { return wire.AppendString([]byte{askCounts}, id) }

// Add adds the response to Count.
func (n *Counts) Add(response []byte) error {
	r := wire.NewReader(response)
	for i := range n {
		n[i] += int(r.Uint())
	}
	return r.Err()
}

// Total is how many there are, and how many of them are open.
func (n *Counts) Total() (all, open int) {
	for status, count := range n {
		if all += count; !Status(status).Ended() {
			open += count
		}
	}
	return all, open
}

// Takeable is the question whether a Take for a device could bring anything. The response is empty if not.
func Takeable(dev string) []byte { return wire.AppendString([]byte{askTakeable}, dev) }

// Query implements device.Component.
func (s *State) Query(lock sync.Locker, question []byte) (response []byte, _ error) {
	r := wire.NewReader(question)
	switch what := r.Byte(); what {
	case askList:
		q := Selection{r.String(), r.String(), StatusSet(r.Uint()), r.String(), r.Uint(), int(r.Uint())}
		if r.Err() == nil {
			response = appendCommands(nil, s.list(lock, &q)...)
		}
	case askCounts:
		counts, final := s.count(lock, r.String())
		for _, n := range counts {
			response = wire.AppendUint(response, uint64(n))
		}
		if final > 0 {
			response = wire.AppendUint(response, uint64(final))
		}
	case askTakeable:
		lock.Lock()
		open := ofDevice(s.open, r.String())
		lock.Unlock()
		if slices.ContainsFunc(open, (*Command).takeable) {
			response = []byte{1}
		}
	default:
		return nil, fmt.Errorf("%w: %w", format.Unknown("command query %d", what), device.ErrInvalid)
	}
	if r.Err() != nil {
		return nil, malformed("a command query")
	}
	return response, nil
}

// clone is a tree as it is now, to be read without the lock.
func clone(lock sync.Locker, t *tree) *tree {
	lock.Lock()
	defer lock.Unlock()
	return t.Clone()
}

func (s *State) list(lock sync.Locker, q *Selection) (out []*Command) {
	t := s.byDevice
	if q.ID != "" {
		t = s.byID
	} else if q.Statuses == Open || q.Statuses != 0 && q.Statuses&^Open == 0 && q.Statuses&(1<<Delivered) == 0 {
		t = s.open
	}
	after := &Command{Spec: &Spec{ID: q.ID}, Device: q.AfterDevice, Seq: q.AfterSeq}
	if q.Device > q.AfterDevice {
		after.Device, after.Seq = q.Device, 0
	}
	clone(lock, t).AscendGreaterOrEqual(after, func(c *Command) bool {
		if q.ID != "" && c.ID != q.ID || q.Device != "" && c.Device != q.Device {
			return false
		}
		if Compare(c, after) > 0 && q.Statuses.selects(c) {
			if q.ID == "" || q.Device == "" {
				c = c.listed()
			}
			out = append(out, c)
		}
		return len(out) < q.Limit
	})
	return out
}

// listed is the command without what is too large for a list.
func (c Command) listed() *Command {
	if len(c.Payload) > ListedBytesMax {
		spec := *c.Spec
		spec.Payload, c.Spec, c.Cut = nil, &spec, true
	}
	if len(c.Result) > ListedBytesMax {
		c.Result, c.Cut = nil, true
	}
	return &c
}

// count also returns how many of the Delivered commands have ended.
func (s *State) count(lock sync.Locker, id string) (n Counts, final int) {
	clone(lock, s.byID).AscendGreaterOrEqual(&Command{Spec: &Spec{ID: id}}, func(c *Command) bool {
		if c.ID == id {
			n[c.Status]++
			if c.Status == Delivered && c.Ended() {
				final++
			}
		}
		return c.ID == id
	})
	return n, final
}
