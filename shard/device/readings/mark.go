package readings

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// Mark is what was decided about one reading of a block, or, behind those of all readings,
// an attribute that the block has changed.
type Mark struct {
	Score   float32
	Quality telemetry.Quality
	flags   byte
	Lane    telemetry.Lane
}

// MarkBytes is the size of a mark in a snapshot and on disk: the score's bits,
// little-endian, the quality, and a byte of flags.
const MarkBytes = 4 + 1 + 1

// The flags of a mark.
const (
	markDrop     = 1 << 0 // a repeat, never flushed and never shown
	markLate     = 1 << 1 // of the late lane; only in the encoded form
	markChange   = 1 << 2 // of an attribute, see Change
	markAgain    = 1 << 3 // see Again
	markOther    = 1 << 4 // see Amendments
	markReceived = 1 << 5 // likewise
	markReplaced = 1 << 6 // likewise
)

// Dropped is the mark of a reading that is not stored.
var Dropped = Mark{flags: markDrop}

// Change says that an attribute has changed. Its number takes the place of the score:
// so changes go wherever marks go, to files and into snapshots, and an attribute that stays
// the same costs nothing. In a block it is the number in Block.Attributes, of a put that of
// the key in the registry's names.
func Change(number uint32) Mark {
	return Mark{Score: math.Float32frombits(number), flags: markDrop | markChange}
}

// Stored reports whether the mark is of a reading that becomes a row.
func (k Mark) Stored() bool { return k.flags&markDrop == 0 }

// Again says that an equal reading may have come before the device's window begins: whoever stores this one
// has to look.
func (k Mark) Again() bool { return k.flags&markAgain != 0 }

// Changes reports whether the mark is of an attribute, Attribute which one.
func (k Mark) Changes() bool { return k.flags&markChange != 0 }

// Attribute is the number that Change was given.
func (k Mark) Attribute() uint32 { return math.Float32bits(k.Score) }

// AppendMarks encodes marks.
func AppendMarks(b []byte, marks []Mark) []byte {
	b = slices.Grow(b, len(marks)*MarkBytes)
	for _, k := range marks {
		flags := k.flags
		if k.Lane == telemetry.LaneLate {
			flags |= markLate
		}
		b = binary.LittleEndian.AppendUint32(b, math.Float32bits(k.Score))
		b = append(b, byte(k.Quality), flags)
	}
	return b
}

// ReadMarks reads n marks.
func ReadMarks(r *wire.Reader, n int) []Mark {
	b := r.Bytes(n * MarkBytes)
	if r.Err() != nil {
		return nil
	}
	return DecodeMarks(make([]Mark, 0, n), b)
}

// DecodeMarks appends the marks that AppendMarks has encoded in b.
func DecodeMarks(out []Mark, b []byte) []Mark {
	out = slices.Grow(out, len(b)/MarkBytes)
	for ; len(b) >= MarkBytes; b = b[MarkBytes:] {
		k := Mark{Score: math.Float32frombits(binary.LittleEndian.Uint32(b)), Quality: telemetry.Quality(b[4]), flags: b[5] &^ markLate}
		if b[5]&markLate != 0 {
			k.Lane = telemetry.LaneLate
		}
		out = append(out, k)
	}
	return out
}
