package machine

import (
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// EntryKind names what an entry of the log is. A block of telemetry is stored
// as it is, its first byte being the block format's version (below 0x80). A request to a
// component is what device.Stamp makes. Every other entry begins with controlBit | kind. FORMAT.md
// draws them all.
type EntryKind byte

// The kinds of entries; the numbers are part of the log format.
const (
	EntryBlock    EntryKind = 0  // telemetry, as the connected node encoded it
	EntryTime     EntryKind = 1  // the leader's clock, proposed when a component waits for it
	EntryFlush    EntryKind = 2  // embedded store: every replica writes the named range
	EntryFlushed  EntryKind = 3  // shared database: the range is committed there
	EntryFeature  EntryKind = 10 // what every node understands by now
	EntryTimeline EntryKind = 11 // a leader begins its timeline, see package lineage
	EntryForks    EntryKind = 12 // the other histories that the database has rows of
)

const (
	controlBit     = 0x80
	controlVersion = 1
	// gapVersion is of a flushed entry that names a gap: who does not know gaps must
	// not take what lies in one for stored.
	gapVersion = 2
	// clockVersion is of a time entry that can put clocks back; an older node leaves them.
	clockVersion = 2
	// tickVersion is of a time entry for all components.
	tickVersion = 3
	// countVersion is of a flushed entry that counts rows which the database had already.
	countVersion = 3
	// knownVersion is of a flush that leaves rows out: every replica has to.
	knownVersion = 2
)

// latestVersion is that of kinds which have later ones than controlVersion.
var latestVersion = map[EntryKind]byte{EntryTime: tickVersion, EntryFlush: knownVersion, EntryFlushed: countVersion}

// Kind tells what kind of entry data is.
func Kind(data []byte) EntryKind {
	if len(data) == 0 || data[0] < controlBit {
		return EntryBlock
	}
	return EntryKind(data[0] &^ controlBit)
}

// appendControl begins a control entry: kind, version, namespace.
func appendControl(dst []byte, kind EntryKind) []byte {
	dst = append(dst, controlBit|byte(kind), controlVersion)
	return wire.AppendUint(dst, device.Namespace)
}

// controlBody checks the head of a control entry and returns its body.
func controlBody(data []byte) (*wire.Reader, error) {
	r := wire.NewReader(data)
	kind, version, ns := r.Byte()&^controlBit, r.Byte(), r.Uint()
	switch {
	case r.Err() != nil:
		return nil, fmt.Errorf("decode entry header: %w", r.Err())
	case version == 0 || version > max(controlVersion, latestVersion[EntryKind(kind)]):
		return nil, format.Check(fmt.Sprintf("entry of kind %d", kind), version, 1, max(controlVersion, latestVersion[EntryKind(kind)]))
	case ns != device.Namespace:
		return nil, fmt.Errorf("entry of kind %d is for namespace %d, which this node does not serve", kind, ns)
	}
	return r, nil
}

// TimeEntry carries the leader's clock in microseconds, and since when it has
// been listening to devices; 0 says that no silence is meant.
func TimeEntry(now, since int64) []byte {
	b := appendControl(nil, EntryTime)
	b[1] = tickVersion
	return wire.AppendInt(wire.AppendInt(b, now), since)
}

// FlushEntry orders every replica to write (from, to] to its own store.
// Previous is the last range the leader has written, with its digest, so that
// every replica compares its own rows with the leader's. Known are rows of the range that the
// store has already, if [Machine.NamesKnown] allows that.
type FlushEntry struct {
	From, To   uint64
	PreviousTo uint64
	Previous   [16]byte
	Known      RowNumbers
}

// Encode is the entry as it is in the log.
func (e FlushEntry) Encode() []byte {
	b := appendControl(nil, EntryFlush)
	b = wire.AppendUint(b, e.From)
	b = wire.AppendUint(b, e.To)
	b = wire.AppendUint(b, e.PreviousTo)
	b = append(b, e.Previous[:]...)
	if len(e.Known) == 0 {
		return b
	}
	b[1] = knownVersion
	return e.Known.append(b)
}

func decodeFlush(r *wire.Reader, version byte) (e FlushEntry, err error) {
	e.From, e.To, e.PreviousTo = r.Uint(), r.Uint(), r.Uint()
	copy(e.Previous[:], r.Bytes(len(e.Previous)))
	if version != knownVersion {
		return e, r.Err()
	}
	e.Known, err = decodeRowNumbers(r)
	return e, err
}

// FlushedEntry says that the shared database holds everything of a lane up to to,
// but for the gap; without one it is as short as it was before there were any.
func FlushedEntry(lane telemetry.Lane, to uint64, gap telemetry.Gap) []byte {
	b := wire.AppendUint(wire.AppendUint(appendControl(nil, EntryFlushed), uint64(lane)), to)
	if !gap.Open() {
		return b
	}
	b[1] = gapVersion
	return wire.AppendUint(wire.AppendUint(b, gap.From), gap.To)
}

// FlushedKnownEntry is a FlushedEntry that also says how many rows were left out, because the
// database had equal ones, if [Machine.NamesKnown] allows that.
func FlushedKnownEntry(lane telemetry.Lane, to uint64, gap telemetry.Gap, known uint64) []byte {
	b := FlushedEntry(lane, to, telemetry.Gap{})
	b[1] = countVersion
	return wire.AppendUint(wire.AppendUint(wire.AppendUint(b, gap.From), gap.To), known)
}

func decodeFlushed(r *wire.Reader, version byte) (lane telemetry.Lane, to uint64, gap telemetry.Gap, known uint64, err error) {
	n, to := r.Uint(), r.Uint()
	if version >= gapVersion {
		gap = telemetry.Gap{From: r.Uint(), To: r.Uint()}
	}
	if version >= countVersion {
		known = r.Uint()
	}
	switch {
	case r.Err() != nil:
		return 0, 0, gap, 0, r.Err()
	case n >= telemetry.Lanes:
		return 0, 0, gap, 0, format.Unknown("lane %d", n)
	case gap != (telemetry.Gap{}) && (n != uint64(telemetry.LaneLive) || !gap.Open() || gap.To >= to):
		return 0, 0, gap, 0, fmt.Errorf("gap from %d to %d of the %s lane up to %d", gap.From, gap.To, telemetry.Lane(n), to)
	}
	return telemetry.Lane(n), to, gap, known, nil
}
