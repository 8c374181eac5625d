// Package catalog is the component that has the records of all jobs, in one shard of the cluster. It knows neither their form
// nor their meaning, which are those of package jobs: it gives each a number, replaces one only for who has read its latest
// revision, and says which need attention.
//
// ../FORMAT.md has the bytes.
package catalog

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

const (
	// Kind is the number of the component.
	Kind device.Kind = 16
	// Home is hashed as the id of a device is, to find the shard.
	Home = "$jobs"
	// RecordsMax bounds the catalog, which is in the memory of every replica.
	RecordsMax = 100_000
	// BytesMax does as well.
	BytesMax = 256 << 20
)

// Record is one job. It is never written to once the catalog has it.
type Record struct {
	ID       string
	Number   uint64          // no other record has had it
	Revision uint64          // raised by every change
	Wake     int64           `json:",omitempty"` // from when it needs attention, microseconds
	State    json.RawMessage `json:",omitempty"`
	Bulk     json.RawMessage `json:",omitempty"` // never changes, and is told only to who asks for it
}

func (r *Record) bytes() int { return len(r.ID) + len(r.State) + len(r.Bulk) }

func (r *Record) light() Record {
	out := *r
	out.Bulk = nil
	return out
}

// Put makes a record if its Number is 0, and else replaces that of its Number and Revision. The response is an [Outcome].
type Put struct {
	Record
	Remove bool           `json:",omitempty"`
	Urgent bool           `json:",omitempty"` // the record is made regardless of the memory budget
	Notice *device.Notice `json:",omitempty"` // is sent if it is done
}

// Outcome says what became of a Put. One that is applied twice is not Done the second time.
type Outcome struct {
	Done   bool
	Full   bool   `json:",omitempty"`
	Record Record // as it is now, without Bulk; zero if there is none

	NoMemory bool `json:",omitempty"` // the memory budget has refused the record; Full is set as well
}

// Request is the put for the log.
func (p *Put) Request() ([]byte, error) {
	b, err := marshal(p)
	return append(device.Request(Kind, feature.Management), b...), err
}

// Selection asks for a list of records.
type Selection struct {
	ID    string `json:",omitempty"` // this one
	Bulk  bool   `json:",omitempty"` // with its Bulk
	Awake int64  `json:",omitempty"` // else those that need attention at this time, by number
	After string `json:",omitempty"` // else those behind this id
	Limit int    `json:",omitempty"`
}

// Question is the selection for a query.
func (q *Selection) Question() []byte {
	b, _ := json.Marshal(q) // numbers and texts
	return b
}

// WakeQuestion asks whether some record needs attention, and takes no time to answer: one byte, 1 if so.
func WakeQuestion(now int64) []byte { return wire.AppendInt([]byte{0}, now) }

// marshal leaves documents as they are.
func marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	err := enc.Encode(v)
	return b.Bytes(), err
}

// State has the records.
type State struct {
	// Budget may be nil. Records are charged to it.
	Budget *device.Budget

	notify  device.Notify
	records []*Record // by id
	last    uint64    // number
	bytes   int
	wake    int64 // the earliest of all
}

// New returns an empty catalog.
func New(notify device.Notify) *State { return &State{notify: notify, wake: math.MaxInt64} }

func (s *State) find(id string) (int, bool) {
	return slices.BinarySearchFunc(s.records, id, func(r *Record, id string) int { return strings.Compare(r.ID, id) })
}

// Apply implements device.Component.
func (s *State) Apply(at device.At, request []byte) ([]byte, error) {
	var p Put
	if err := json.Unmarshal(request, &p); err != nil {
		return nil, fmt.Errorf("%w: decode job record: %w", device.ErrInvalid, err)
	}
	out := s.put(at, &p)
	if out.Done && p.Notice != nil {
		s.notify(at, *p.Notice)
	}
	return marshal(out)
}

func (s *State) put(at device.At, p *Put) Outcome {
	next := new(p.Record)
	i, ok := s.find(p.ID)
	if !ok {
		if p.Number != 0 || p.Remove {
			return Outcome{}
		}
		if len(s.records) >= RecordsMax || s.bytes+next.bytes() > BytesMax {
			return Outcome{Full: true}
		}
		if !s.reserve(next, p.Urgent) {
			return Outcome{Full: true, NoMemory: true}
		}
		s.last = max(s.last+1, at.Index)
		next.Number, next.Revision = s.last, 1
		s.records, s.bytes, s.wake = slices.Insert(s.records, i, next), s.bytes+next.bytes(), min(s.wake, next.Wake)
		return Outcome{Done: true, Record: next.light()}
	}
	old := s.records[i]
	if old.Number != p.Number || old.Revision != p.Revision {
		return Outcome{Record: old.light()}
	}
	out := Outcome{Done: true}
	s.bytes -= old.bytes()
	if p.Remove {
		s.records = slices.Delete(s.records, i, i+1)
	} else {
		next.Revision, next.Bulk = old.Revision+1, old.Bulk
		s.records[i], s.bytes, out.Record = next, s.bytes+next.bytes(), next.light()
	}
	if p.Remove || next.Wake != old.Wake {
		s.wake = math.MaxInt64
		for _, r := range s.records {
			s.wake = min(s.wake, r.Wake)
		}
	}
	return out
}

// Query implements device.Component.
func (s *State) Query(lock sync.Locker, request []byte) ([]byte, error) {
	if len(request) > 0 && request[0] == 0 {
		lock.Lock()
		defer lock.Unlock()
		return wire.AppendBool(nil, s.wake <= wire.NewReader(request[1:]).Int()), nil
	}
	var q Selection
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, fmt.Errorf("%w: decode job query: %w", device.ErrInvalid, err)
	}
	lock.Lock()
	some := slices.Clone(s.candidates(&q))
	lock.Unlock()
	if q.Awake != 0 {
		some = slices.DeleteFunc(some, func(r *Record) bool { return r.Wake > q.Awake })
		slices.SortFunc(some, func(a, b *Record) int { return cmp.Compare(a.Number, b.Number) })
	}
	out := make([]Record, len(some))
	for i, r := range some {
		if out[i] = r.light(); q.Bulk && q.ID != "" {
			out[i].Bulk = r.Bulk
		}
	}
	return marshal(out)
}

func (s *State) candidates(q *Selection) []*Record {
	switch {
	case q.ID != "":
		if i, ok := s.find(q.ID); ok {
			return s.records[i : i+1]
		}
		return nil
	case q.Awake != 0:
		return s.records
	}
	i, ok := s.find(q.After)
	if ok {
		i++
	}
	return s.records[i:][:max(0, min(q.Limit, len(s.records)-i))]
}

// Due implements device.Component: who gives attention asks for it.
func (s *State) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (s *State) Tick(device.At, int64) {}

// Empty implements device.Sparse.
func (s *State) Empty() bool { return s.last == 0 }

type view struct {
	last    uint64
	records []*Record
}

// View implements device.Component.
func (s *State) View(sync.Locker, uint32) (device.View, uint64) {
	return &view{s.last, slices.Clone(s.records)}, 1
}

// Release implements device.View.
func (v *view) Release() {}

// Write implements device.View.
func (v *view) Write(w device.Writer) error {
	if err := w.Section(wire.AppendUint(wire.AppendUint(nil, v.last), uint64(len(v.records)))); err != nil {
		return err
	}
	return w.Records(uint32(len(v.records)), func(b []byte, i uint32) []byte {
		r := v.records[i]
		b = wire.AppendInt(wire.AppendUint(wire.AppendUint(wire.AppendString(b, r.ID), r.Number), r.Revision), r.Wake)
		return wire.AppendString(wire.AppendString(b, r.State), r.Bulk)
	}, func(uint32) {})
}

// Restore implements device.Component.
func (s *State) Restore(_ uint64, r device.Reader) error {
	var n uint32
	if err := r.Section("catalog", func(in *wire.Reader) error { s.last, n = in.Uint(), uint32(in.Uint()); return nil }); err != nil {
		return err
	}
	return r.Records("job records", n, func(in *wire.Reader, i uint32) error {
		r := &Record{ID: in.String(), Number: in.Uint(), Revision: in.Uint(), Wake: in.Int(), State: bytes.Clone(in.Blob()), Bulk: bytes.Clone(in.Blob())}
		if i > 0 && in.Err() == nil && r.ID <= s.records[i-1].ID {
			return fmt.Errorf("%q is out of order", r.ID)
		}
		s.records, s.bytes, s.wake = append(s.records, r), s.bytes+r.bytes(), min(s.wake, r.Wake)
		return nil
	})
}

// Take implements device.Taker: the records go where Home does. Two members of their states are by shard, and are removed: which
// shards a job concerns (then all do), and what each may release, which they count from 0 again.
func (s *State) Take(from device.Component, m *device.Move) {
	other := from.(*State)
	if !m.Has(Home) || other.Empty() {
		return
	}
	s.last, s.wake, s.records, s.bytes = other.last, other.wake, make([]*Record, len(other.records)), 0
	for i, was := range other.records {
		r := new(*was)
		var members map[string]json.RawMessage
		if json.Unmarshal(r.State, &members) == nil && len(members["Shards"])+len(members["Granted"]) > 0 {
			delete(members, "Shards")
			delete(members, "Granted")
			state, _ := marshal(members) // it has just been read
			r.State, r.Revision = bytes.TrimSpace(state), r.Revision+1
		}
		s.records[i], s.bytes = r, s.bytes+r.bytes()
	}
}
