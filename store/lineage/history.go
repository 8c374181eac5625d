package lineage

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// ID identifies a timeline. It is positive, so that a bigint column can hold it; 0 is no timeline.
type ID int64

func (id ID) String() string { return fmt.Sprintf("%016x", int64(id)) }

// Timeline is one leadership of a shard.
type Timeline struct {
	ID    ID     `json:"id"`
	Term  uint64 `json:"term"`
	First uint64 `json:"first"` // index of the entry that began it
	Last  uint64 `json:"last"`  // index of the last entry of Term
	Began int64  `json:"began"` // by the clock of the leader, in microseconds
}

// Position is an entry of one particular history.
type Position struct {
	Timeline ID     `json:"timeline"`
	Index    uint64 `json:"index"`
}

// TimelinesMax is how many timelines a History keeps. A rolling restart takes about four; anything older than the oldest
// is compared by its index alone.
const TimelinesMax = 128

// History lists the latest timelines of a log, oldest first. The last one is open: its leader may still append to it.
type History []Timeline

// Latest returns the open timeline, or zero if there is none.
func (h History) Latest() Timeline {
	if len(h) == 0 {
		return Timeline{}
	}
	return h[len(h)-1]
}

// Position returns the last entry of the latest timeline.
func (h History) Position() Position {
	t := h.Latest()
	return Position{t.ID, t.Last}
}

// Begin returns a copy of the history with a timeline that begins at an entry. A term has at most one timeline.
func (h History) Begin(nonce, term, index uint64, now int64) History {
	parent := h.Latest()
	if parent.ID != 0 && parent.Term == term {
		return h
	}
	var b []byte
	for _, v := range []uint64{uint64(parent.ID), parent.Last, nonce, term, index} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	id := ID(max(1, xxhash.Sum64(b)>>1))
	return slices.Concat(h[max(0, len(h)-TimelinesMax+1):], History{{ID: id, Term: term, First: index, Last: index, Began: now}})
}

// Extend records an applied entry, in place.
func (h History) Extend(term, index uint64) {
	if n := len(h); n > 0 && h[n-1].Term == term {
		h[n-1].Last = index
	}
}

// end returns the last entry of a timeline, which has no bound while the timeline is open.
func (h History) end(id ID) (index uint64, ok bool) {
	switch i := slices.IndexFunc(h, func(t Timeline) bool { return t.ID == id }); {
	case i < 0:
		return 0, false
	case i == len(h)-1:
		return math.MaxUint64, true
	default:
		return h[i].Last, true
	}
}

// predates reports whether an entry may belong to a timeline that the history no longer lists.
func (h History) predates(index uint64) bool { return len(h) == TimelinesMax && index < h[0].First }

// Diverges reports whether a committed position is not in this history. The history must be that of the current leader, after
// it has begun its timeline: an earlier leader does not know the timelines of its successors.
func (h History) Diverges(p Position) bool {
	if p.Timeline == 0 {
		return false
	}
	if end, ok := h.end(p.Timeline); ok {
		return p.Index > end
	}
	return !h.predates(p.Index)
}

// Fork returns the last entry that two histories have in common, or false if they share no timeline.
func (h History) Fork(other History) (index uint64, ok bool) {
	for _, t := range slices.Backward(h) {
		if theirs, ok := other.end(t.ID); ok {
			ours, _ := h.end(t.ID)
			return min(ours, theirs), true
		}
	}
	return 0, false
}

// Append encodes the history for a snapshot.
func (h History) Append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(h)))
	for _, t := range h {
		b = wire.AppendUint(wire.AppendInt(b, int64(t.ID)), t.Term)
		b = wire.AppendInt(wire.AppendUint(wire.AppendUint(b, t.First), t.Last), t.Began)
	}
	return b
}

// Read decodes the output of Append. Errors are left in r.
func Read(r *wire.Reader) (h History) {
	for range r.Count(5) {
		h = append(h, Timeline{ID(r.Int()), r.Uint(), r.Uint(), r.Uint(), r.Int()})
	}
	if len(h) > TimelinesMax {
		r.Fail()
	}
	return h
}
