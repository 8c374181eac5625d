package telemetry

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// An EntryIndex maps the rows of a batch to the log entries that they came from, so that the feed can resume in the middle
// of a flush. It is keyed by the contents of a row, and therefore stays valid when other rows are deleted.
//
// In the order of receive time, device time and hash, rows of one entry form runs. The index lists the start of each run.
type EntryIndex []entryKey

type entryKey struct {
	received, time int64
	hash           uint64
	entry          uint64
}

// How much of a key the encoding needs to separate a run from the previous row.
const (
	keyReceived = 0
	keyTime     = 1
	keyHash     = 2
)

func keyOf(device, sensor string, r *Row) entryKey {
	const odd1, odd2 = 0x9e3779b185ebca87, 0xc2b2ae3d27d4eb4f
	hash := (xxhash.Sum64String(device)*odd1+xxhash.Sum64String(sensor))*odd2 + math.Float64bits(r.Value)
	return entryKey{received: r.Received, time: r.Time, hash: hash}
}

func (k entryKey) compare(o entryKey) int {
	if k.received != o.received {
		return cmp.Compare(k.received, o.received)
	}
	return cmp.Or(cmp.Compare(k.time, o.time), cmp.Compare(k.hash, o.hash))
}

// EntryIndexBuilder collects the rows of a batch. The zero value is ready to use.
type EntryIndexBuilder struct{ keys []entryKey }

// Add records the entry of a row.
func (b *EntryIndexBuilder) Add(entry uint64, device, sensor string, r *Row) {
	k := keyOf(device, sensor, r)
	k.entry = entry
	b.keys = append(b.keys, k)
}

// Encode returns the value for Batch.Entries, which is never nil. Equal rows belong to the first of their entries.
func (b *EntryIndexBuilder) Encode() []byte {
	slices.SortFunc(b.keys, func(x, y entryKey) int { return cmp.Or(x.compare(y), cmp.Compare(x.entry, y.entry)) })
	out, run := []byte{}, entryKey{}
	for i, k := range b.keys {
		depth := int64(keyReceived)
		if i > 0 {
			switch previous := b.keys[i-1]; {
			case k.entry == run.entry || k.compare(previous) == 0:
				continue
			case k.received != previous.received:
			case k.time != previous.time:
				depth = keyTime
			default:
				depth = keyHash
			}
		}
		out = wire.AppendInt(wire.AppendInt(out, int64(k.entry-run.entry)<<2|depth), k.received-run.received)
		if depth >= keyTime {
			out = wire.AppendInt(out, k.time-k.received)
		}
		if depth == keyHash {
			out = binary.LittleEndian.AppendUint64(out, k.hash)
		}
		run = k
	}
	return out
}

// ReadEntryIndex decodes Batch.Entries.
func ReadEntryIndex(data []byte) (EntryIndex, error) {
	var index EntryIndex
	var run entryKey
	r := wire.NewReader(data)
	for r.Len() > 0 && r.Err() == nil {
		head := r.Int()
		run = entryKey{received: run.received + r.Int(), time: math.MinInt64, entry: run.entry + uint64(head>>2)}
		if head&3 >= keyTime {
			run.time = run.received + r.Int()
		}
		if head&3 >= keyHash {
			if hash := r.Bytes(8); r.Err() == nil {
				run.hash = binary.LittleEndian.Uint64(hash)
			}
		}
		index = append(index, run)
	}
	if r.Err() != nil {
		return nil, fmt.Errorf("decode entry index: %w", r.Err())
	}
	return index, nil
}

// Entry returns the entry of a row of the batch, or 0 if the index has none for it.
func (x EntryIndex) Entry(device, sensor string, r *Row) uint64 {
	k := keyOf(device, sensor, r)
	if n := sort.Search(len(x), func(i int) bool { return x[i].compare(k) > 0 }); n > 0 {
		return x[n-1].entry
	}
	return 0
}
