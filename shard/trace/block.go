package trace

import (
	"bytes"
	"encoding/binary"
	"math"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// Place is where a message is in the logs.
type Place struct {
	Shard    telemetry.ShardID
	Index    uint64 // 0: nowhere, as far as is known
	Position int    // in the block that its origin has sent; an entry has at most one block of each origin
}

// Message is what one node knows of a message. Times are in microseconds since 1970, by the clock of that node unless the
// message has brought them.
type Message struct {
	Place
	Origin   telemetry.NodeID // that has received it
	Received int64
	Time     int64 // under which it is stored
	NoTime   bool  // Time is Received, because it has none of its own
	Lane     telemetry.Lane
	Readings int
	Outcome  telemetry.Outcome
	Open     bool   // it still waits for its shard
	Reason   string // of quarantine
	Scored   bool
	Score    float32 // the highest

	Replayed bool // this replica had it before it started, so the times below are not those of then
	Leader   bool // this replica led when it applied it
	Applied  int64
	Took     time.Duration // applying its block
	Flushed  int64         // 0: not yet
}

// The record of a block is
//
//	str(hash of each message's device) | byte flags | uint shard | uint index | int time | uint took | str origin
//
// and then for each message
//
//	byte outcome and flags | int received, from the one before | uint readings | [int time, from receipt] | [float32 score] | [str reason]
//
// The hashes come first and together, because nearly always nothing else is looked at.
const (
	hashBytes = 6 // among a million devices, one question in 300 million finds the messages of another one

	flagLeader   = 1 << 0
	flagReplayed = 1 << 1
	flagOpen     = 1 << 2

	rowOutcome = 1<<3 - 1
	rowNoTime  = 1 << 3
	rowLate    = 1 << 4
	rowScored  = 1 << 5
	rowReason  = 1 << 6
)

// fate is what has happened to a block.
type fate struct {
	flags    byte
	index    uint64 // 0: no message has an outcome
	at       int64
	took     time.Duration
	outcomes []telemetry.Outcome // nil: all are applied
	marks    []readings.Mark
}

func appendHash(dst []byte, device string) []byte {
	return binary.LittleEndian.AppendUint64(dst, xxh3.HashString(device))[:len(dst)+hashBytes]
}

func appendBlock(dst []byte, b *block.Block, part *block.Part, f *fate) []byte {
	from, to := int(part.Messages.From), int(part.Messages.To)
	dst = wire.AppendUint(dst, uint64((to-from)*hashBytes))
	for i := from; i < to; i++ {
		e := &b.Messages[i]
		device := b.Devices[e.Device]
		if device == "" && e.Quarantined >= 0 {
			device = sender(&b.Quarantine[e.Quarantined])
		}
		dst = appendHash(dst, device)
	}
	dst = wire.AppendUint(wire.AppendUint(append(dst, f.flags), uint64(b.Shard)), f.index)
	dst = wire.AppendUint(wire.AppendInt(dst, f.at), uint64(f.took))
	dst = wire.AppendString(dst, nodeOf(part.Origin))
	before := f.at
	for i := from; i < to; i++ {
		dst = appendRow(dst, b, i, f, before)
		before = b.Messages[i].Received
	}
	return dst
}

// nodeOf is the node of a peer id.
func nodeOf(peer string) string {
	if i := strings.LastIndexByte(peer, '.'); i > 0 {
		return peer[:i]
	}
	return peer
}

// sender is who somebody would ask about for a payload that could not be read: the device that it seems to name, or its gateway.
func sender(q *block.Quarantined) string {
	for device := range named(q.Payload) {
		return device
	}
	return topicOwner(q.Topic)
}

func appendRow(dst []byte, b *block.Block, i int, f *fate, before int64) []byte {
	e, at := &b.Messages[i], len(dst)
	flags := byte(telemetry.Applied)
	if f.index == 0 {
		flags = byte(telemetry.Unknown)
	} else if f.outcomes != nil {
		flags = byte(f.outcomes[i])
	}
	applied := flags == byte(telemetry.Applied)
	dst = wire.AppendUint(wire.AppendInt(append(dst, 0), e.Received-before), uint64(e.Readings.To-e.Readings.From))
	if e.NoTime && e.Time == e.Received || e.Quarantined >= 0 {
		flags |= rowNoTime
	} else {
		dst = wire.AppendInt(dst, e.Time-e.Received)
	}
	if readings.LaneOf(e) == telemetry.LaneLate {
		flags |= rowLate
	}
	if applied {
		if score, ok := highest(f.marks[e.Readings.From:e.Readings.To]); ok {
			flags, dst = flags|rowScored, binary.LittleEndian.AppendUint32(dst, math.Float32bits(score))
		}
	}
	if e.Quarantined >= 0 {
		flags, dst = flags|rowReason, wire.AppendString(dst, clip(b.Quarantine[e.Quarantined].Reason))
	}
	dst[at] = flags
	return dst
}

// highest is the highest score that a detector has given.
func highest(marks []readings.Mark) (score float32, ok bool) {
	for _, k := range marks {
		if k.Stored() && k.Quality&(telemetry.QualityWarmup|telemetry.QualityFuture|telemetry.QualityMarked) == 0 && k.Score >= score {
			score, ok = k.Score, true
		}
	}
	return min(score, math.MaxFloat32), ok // JSON has no infinity
}

// unanswered is the record of a block that its shard has not answered; nil if it is no block.
func unanswered(data []byte, flags byte) []byte {
	var b block.Block
	if b.Decode(data) != nil {
		return nil
	}
	return appendBlock(nil, &b, &b.Parts[0], &fate{flags: flags, at: now()})
}

// GivenUp notes a block whose publishers hear no outcome. Its shard may get it all the same.
func (r *Recorder) GivenUp(data []byte) {
	if !r.remembers() {
		return
	}
	if body := unanswered(data, 0); body != nil {
		r.ring.add(recordBlock, now(), body)
	}
}

// appendMatches appends the messages of a record that are asked for.
func appendMatches(dst []Message, body []byte, q *Query) []Message {
	var buf [8]byte
	r := wire.NewReader(body)
	hashes, want := r.Blob(), appendHash(buf[:0], q.Device)
	if !bytes.Contains(hashes, want) {
		return dst
	}
	flags := r.Byte()
	all := Message{
		Leader: flags&flagLeader != 0, Replayed: flags&flagReplayed != 0, Open: flags&flagOpen != 0,
		Place:   Place{Shard: telemetry.ShardID(r.Uint()), Index: r.Uint()},
		Applied: r.Int(), Took: time.Duration(r.Uint()), Origin: telemetry.NodeID(r.String()),
	}
	all.Received = all.Applied
	for ; len(hashes) > 0; hashes, all.Position = hashes[hashBytes:], all.Position+1 {
		m := all
		m.readRow(r)
		if all.Received = m.Received; bytes.HasPrefix(hashes, want) && q.covers(m.Received) {
			dst = append(dst, m)
		}
	}
	return dst
}

// readRow reads what appendRow wrote. Received is that of the message before.
func (m *Message) readRow(r *wire.Reader) {
	flags := r.Byte()
	m.Outcome, m.NoTime, m.Scored = telemetry.Outcome(flags&rowOutcome), flags&rowNoTime != 0, flags&rowScored != 0
	m.Received += r.Int()
	m.Time, m.Readings = m.Received, int(r.Uint())
	if !m.NoTime {
		m.Time += r.Int()
	}
	if flags&rowLate != 0 {
		m.Lane = telemetry.LaneLate
	}
	if m.Scored {
		m.Score = math.Float32frombits(binary.LittleEndian.Uint32(r.Bytes(4)))
	}
	if flags&rowReason != 0 {
		m.Reason = r.String()
	}
}
