package trace

import (
	"encoding/hex"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// Via is the way by which a publish has come.
type Via uint8

// The ways.
const (
	ViaMQTT Via = iota
	ViaGateway
	ViaMapping
	ViaHTTP
	ViaInternal // replayed from quarantine, made of a shadow, or read by a connector
)

func (v Via) String() string { return [...]string{"mqtt", "gateway", "mapping", "http", "internal"}[v] }

// ViaOf tells the way from what a publish has.
func ViaOf(p *telemetry.Publish) Via {
	switch {
	case p.Topic == "" && p.Token:
		return ViaHTTP
	case p.Client == "" || p.Time != 0:
		return ViaInternal
	case p.Source != nil:
		return ViaMapping
	case p.Device == "" && telemetry.ParseTopic(p.Topic).Kind == telemetry.TopicGateway:
		return ViaGateway
	}
	return ViaMQTT
}

// Answer is how a block has fared, as the node saw it that sent it. Times are in microseconds.
type Answer struct {
	Shard            telemetry.ShardID
	Index            uint64 // 0: not committed, as far as is known
	Sealed, Answered int64
	Took             time.Duration // the leader, to apply it; 0 if it does not tell
}

// Run is messages that follow each other in a block and have come in the same way.
type Run struct {
	Messages int
	Via      Via
	Span     *Span // nil: none
}

// Sent notes that a block of this node is committed.
func (r *Recorder) Sent(a *Answer, runs []Run) {
	if !r.remembers() {
		return
	}
	var buf [128]byte
	b := wire.AppendUint(wire.AppendUint(buf[:0], uint64(a.Shard)), a.Index)
	b = wire.AppendUint(wire.AppendInt(wire.AppendInt(b, a.Sealed), a.Answered-a.Sealed), uint64(a.Took))
	for _, run := range runs {
		var id []byte
		if run.Span != nil {
			id = run.Span.Trace[:]
		}
		b = wire.AppendString(append(wire.AppendUint(b, uint64(run.Messages)), byte(run.Via)), id)
	}
	r.ring.add(recordSent, a.Answered, b)
}

// Sending is what the node knows of a message that has received it.
type Sending struct {
	Answer
	Position int
	Via      string
	TraceID  string // hex; "" if it has none
}

// Sendings are those of the messages at these places that this node still knows.
func (r *Recorder) Sendings(places []Place) (out []Sending) {
	if !r.remembers() {
		return nil
	}
	positions := map[Place][]int{} // by block
	for _, p := range places {
		block := Place{Shard: p.Shard, Index: p.Index}
		positions[block] = append(positions[block], p.Position)
	}
	chunks, _ := r.ring.view()
	for i := len(chunks) - 1; i >= 0 && len(out) < len(places); i-- {
		for body := range chunks[i].records(recordSent) {
			rest := wire.NewReader(body)
			block := Place{Shard: telemetry.ShardID(rest.Uint()), Index: rest.Uint()}
			for _, position := range positions[block] {
				out = append(out, readSending(body, position))
			}
		}
	}
	return out
}

func readSending(body []byte, position int) Sending {
	r := wire.NewReader(body)
	s := Sending{Position: position, Answer: Answer{Shard: telemetry.ShardID(r.Uint()), Index: r.Uint(), Sealed: r.Int()}}
	s.Answered, s.Took = s.Sealed+r.Int(), time.Duration(r.Uint())
	for end := 0; r.Len() > 0; {
		end += int(r.Uint())
		if via, id := Via(r.Byte()), r.Blob(); position < end {
			s.Via, s.TraceID = via.String(), hex.EncodeToString(id)
			break
		}
	}
	return s
}
