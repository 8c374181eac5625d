package fencing

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

const (
	recordVersion = 1
	// startsMax and marksMax keep each record below the 4 KiB of a stable value: a start takes up to 20 bytes, a mark up to 28.
	startsMax = 100
	marksMax  = 128
)

// The keys in the Store.
const (
	keyHistory = "FenceHistory"
	keyMarks   = "FenceMarks"
)

// Store is the stable store of a raft group in the node's log, so that the records are rolled back together with the entries.
// Set returns when the value is durable. Get fails with the text "not found" for a missing key.
type Store interface {
	Set(key, value []byte) error
	Get(key []byte) ([]byte, error)
}

// mark is a point in the history of a data directory.
type mark struct {
	Start    uint64 `json:"start"`    // number of the start
	ID       uint64 `json:"id"`       // random, never 0
	Position uint64 `json:"position"` // of the log
}

func (m mark) sameStart(o mark) bool { return m.Start == o.Start && m.ID == o.ID }

func appendMark(b []byte, m mark) []byte {
	return wire.AppendUint(appendFixed(wire.AppendUint(b, m.Start), m.ID), m.Position)
}

func readMark(r *wire.Reader) mark {
	return mark{Start: r.Uint(), ID: readFixed(r), Position: r.Uint()}
}

func appendFixed(b []byte, v uint64) []byte { return binary.LittleEndian.AppendUint64(b, v) }

func readFixed(r *wire.Reader) uint64 {
	if b := r.Bytes(8); len(b) == 8 {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

// markBytesMin is the size of an encoded mark with one-byte numbers.
const markBytesMin = 10

// history is the record of a data directory about itself.
type history struct {
	starts   []mark // oldest first, each with the position at which it found the log
	addr     string // of the latest start that became active
	stale    bool
	diverged bool // stale, because a peer serves without entries that this node has seen there
}

func (h *history) current() mark { return h.starts[len(h.starts)-1] }

// contains reports whether the directory has reached a mark. One from before the oldest recorded start counts as reached.
func (h *history) contains(m mark) bool {
	i := slices.IndexFunc(h.starts, m.sameStart)
	if i < 0 {
		return m.Start < h.starts[0].Start
	}
	return i == len(h.starts)-1 || h.starts[i+1].Position >= m.Position
}

func (h *history) encode() []byte {
	b := wire.AppendBool(wire.AppendBool([]byte{recordVersion}, h.stale), h.diverged)
	b = wire.AppendUint(wire.AppendString(b, h.addr), uint64(len(h.starts)))
	for _, s := range h.starts {
		b = appendMark(b, s)
	}
	return b
}

func (h *history) decode(r *wire.Reader) {
	h.stale, h.diverged, h.addr = r.Bool(), r.Bool(), r.String()
	for range r.Count(markBytesMin) {
		h.starts = append(h.starts, readMark(r))
	}
}

// marks is the record of a data directory about its peers, ordered by their latest start: the oldest are dropped first.
type marks []peerMark

type peerMark struct {
	peer uint64 // see hashPeer
	mark
}

func hashPeer(peer string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(peer)) // cannot fail
	return h.Sum64()
}

// find returns the mark of a peer for reading and writing, nil without one.
func (ms *marks) find(peer string) *mark {
	key := hashPeer(peer)
	if i := slices.IndexFunc(*ms, func(m peerMark) bool { return m.peer == key }); i >= 0 {
		return &(*ms)[i].mark
	}
	return nil
}

func (ms *marks) remove(peer string) {
	key := hashPeer(peer)
	*ms = slices.DeleteFunc(*ms, func(m peerMark) bool { return m.peer == key })
}

func (ms *marks) put(peer string, m mark) {
	ms.remove(peer)
	*ms = append((*ms)[max(0, len(*ms)+1-marksMax):], peerMark{hashPeer(peer), m})
}

func (ms *marks) encode() []byte {
	b := wire.AppendUint([]byte{recordVersion}, uint64(len(*ms)))
	for _, m := range *ms {
		b = appendMark(appendFixed(b, m.peer), m.mark)
	}
	return b
}

func (ms *marks) decode(r *wire.Reader) {
	for range r.Count(8 + markBytesMin) {
		*ms = append(*ms, peerMark{readFixed(r), readMark(r)})
	}
}

// load decodes the value of a key, if there is one.
func load(s Store, key string, decode func(*wire.Reader)) error {
	b, err := s.Get([]byte(key))
	if err != nil && err.Error() == "not found" {
		return nil
	}
	if err == nil {
		err = decodeRecord(b, decode)
	}
	if err != nil {
		return fmt.Errorf("read %s from the log: %w", key, err)
	}
	return nil
}

func decodeRecord(b []byte, decode func(*wire.Reader)) error {
	if len(b) == 0 {
		return wire.ErrShort
	}
	if err := format.Check("the record", b[0], recordVersion, recordVersion); err != nil {
		return err
	}
	r := wire.NewReader(b[1:])
	decode(r)
	return r.Err()
}

// Reset makes a stopped node forget the marks of its peers, and that it was found stale.
func Reset(s Store) error {
	var h history
	if err := load(s, keyHistory, h.decode); err != nil || len(h.starts) == 0 {
		return err
	}
	h.stale, h.diverged = false, false
	if err := errors.Join(s.Set([]byte(keyHistory), h.encode()), s.Set([]byte(keyMarks), new(marks).encode())); err != nil {
		return fmt.Errorf("reset the marks of the peers: %w", err)
	}
	return nil
}
