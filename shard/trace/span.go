package trace

import (
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"
	"strings"

	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

const (
	// askedPerSecond bounds the spans that publishers get by asking for them, so that a fleet which samples
	// everything does not decide what tracing costs. Beyond it they are sampled as all others.
	askedPerSecond = 1000
	// partsMax is how many messages of one publish have steps of their own: more than anybody opens in a trace viewer.
	partsMax = 32
)

// Exporter takes spans that have ended. It does not block.
type Exporter interface{ Export(*Span) }

// Span is one publish in a distributed trace. Times are in microseconds.
type Span struct {
	Trace   [16]byte
	Parent  [8]byte // zero: the trace begins here
	Sampled bool    // otherwise only Trace is used

	Via                   Via
	Client, Topic, Device string
	Received, Ended       int64
	Result                telemetry.Result
	Parts                 []*Part // its first messages
}

// Part is one message of a span.
type Part struct {
	Answer  // zero while it has none
	Device  string
	Lane    telemetry.Lane
	Outcome telemetry.Outcome
}

// Begin returns the span of a publish that is sampled or belongs to a trace of its publisher, and nil for all others.
func (r *Recorder) Begin(p *telemetry.Publish) *Span {
	if r == nil {
		return nil
	}
	exports := r.cfg.Exporter != nil
	drawn := exports && rand.Float64() < r.cfg.Sample
	if !drawn && p.TraceParent == "" {
		return nil
	}
	s := &Span{}
	if s.continues(p.TraceParent) {
		s.Sampled = s.Sampled && exports && (drawn || r.asked.Allow())
	} else if drawn {
		*s = Span{Sampled: true}
		binary.LittleEndian.PutUint64(s.Trace[:], rand.Uint64()|1) // never the id that means none
		binary.LittleEndian.PutUint64(s.Trace[8:], rand.Uint64())
	} else {
		return nil
	}
	if s.Sampled {
		s.Via, s.Received, s.Topic, s.Device = ViaOf(p), p.Received, own(p.Topic), own(p.Device)
		if p.Topic != "" { // over HTTP it is the idempotency key
			s.Client = own(p.Client)
		}
	}
	return s
}

// continues reads a traceparent of W3C Trace Context, and reports whether it is one. Later versions may have more fields.
func (s *Span) continues(h string) bool {
	const length = len("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")
	if len(h) < length || h[2] != '-' || h[35] != '-' || h[52] != '-' || h[:2] == "ff" || len(h) > length && (h[:2] == "00" || h[length] != '-') {
		return false
	}
	var version, flags [1]byte
	if !unhex(version[:], h[:2]) || !unhex(s.Trace[:], h[3:35]) || !unhex(s.Parent[:], h[36:52]) || !unhex(flags[:], h[53:length]) {
		return false
	}
	s.Sampled = flags[0]&1 != 0
	return s.Trace != [16]byte{} && s.Parent != [8]byte{}
}

func unhex(dst []byte, text string) bool {
	_, err := hex.Decode(dst, []byte(text))
	return err == nil && !strings.ContainsAny(text, "ABCDEF")
}

// Add returns where to put the answer to a message of the span; nil if nobody wants it. It is called before the message is sent.
func (s *Span) Add(m *telemetry.Message) *Part {
	if s == nil || !s.Sampled || len(s.Parts) == partsMax {
		return nil
	}
	e := block.Entry{Time: m.Time, Received: m.Received, NoTime: m.NoTime, Readings: block.Range{To: uint32(len(m.Readings))}}
	p := &Part{Device: own(m.Device), Lane: readings.LaneOf(&e)}
	s.Parts = append(s.Parts, p)
	return p
}

// End hands a span to the exporter. Nobody may touch it or its parts afterwards.
func (r *Recorder) End(s *Span, result *telemetry.Result) {
	if s == nil || !s.Sampled {
		return
	}
	s.Ended, s.Result = now(), *result
	s.Result.Writes, s.Result.Note, s.Result.Reason = nil, "", own(result.Reason)
	r.cfg.Exporter.Export(s)
}
