package trace

import (
	"encoding/hex"
	"fmt"
	"math"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"pgregory.net/rapid"

	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

func recorder(bytes int) *Recorder { return New(prometheus.NewRegistry(), Config{BytesMax: bytes}) }

func leads() bool { return true }

func all(device string) Query {
	return Query{Device: device, From: math.MinInt64, To: math.MaxInt64, Limit: 1000}
}

func message(device string, received int64) telemetry.Message {
	return telemetry.Message{Device: device, Time: received - 5, Received: received, Readings: []telemetry.Reading{{Sensor: "t", Value: telemetry.FloatValue(1)}}}
}

func blockOf(t rapid.TB, messages ...telemetry.Message) *block.Block {
	builder := block.NewBuilder()
	for i := range messages {
		builder.Add(&messages[i])
	}
	data, err := builder.Append(nil, block.Header{Origin: "n.1.0a1b2c3d"})
	var b block.Block
	if err != nil || b.Decode(data) != nil {
		t.Fatalf("no block: %v", err)
	}
	return &b
}

func apply(t rapid.TB, p *Replica, index uint64, messages ...telemetry.Message) {
	b := blockOf(t, messages...)
	p.Applying()
	p.Applied(index, b, nil, make([]readings.Mark, len(b.Readings)))
}

func TestEveryMessageIsFoundAsItWasApplied(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rec := recorder(1 << 20)
		p := rec.Replica(0, 0, leads)
		want := map[string][]Message{}
		for index := range uint64(rapid.IntRange(1, 5).Draw(t, "blocks")) {
			var messages []telemetry.Message
			var outcomes []telemetry.Outcome
			var marks []readings.Mark
			for position := range rapid.IntRange(1, 20).Draw(t, "messages") {
				m := message(rapid.SampledFrom([]string{"a", "b", "a-long-name-of-a-device"}).Draw(t, "device"), rapid.Int64Range(1<<50, 1<<51).Draw(t, "received"))
				m.Time = m.Received - rapid.Int64Range(-1000, 1<<31).Draw(t, "delay")
				w := Message{Place: Place{Index: index + 1, Position: position}, Origin: "n.1", Received: m.Received, Time: m.Time, Readings: 1, Leader: true}
				if w.Received-w.Time > 600e6 {
					w.Lane = telemetry.LaneLate
				}
				switch w.Outcome = telemetry.Outcome(rapid.IntRange(1, 3).Draw(t, "outcome")); w.Outcome {
				case telemetry.Quarantined:
					m = telemetry.Message{Device: m.Device, Received: m.Received, Reason: "no JSON", Payload: []byte("x")}
					w.Reason, w.Time, w.NoTime, w.Readings, w.Lane = m.Reason, m.Received, true, 0, telemetry.LaneLive
				case telemetry.Duplicate:
					marks = append(marks, readings.Dropped)
				default:
					k := readings.Mark{Quality: telemetry.QualityWarmup}
					if w.Scored = rapid.Bool().Draw(t, "warm"); w.Scored {
						k = readings.Mark{Score: rapid.Float32Range(0, 100).Draw(t, "score")}
					}
					w.Score, marks = k.Score, append(marks, k)
				}
				messages, outcomes, want[m.Device] = append(messages, m), append(outcomes, w.Outcome), append(want[m.Device], w)
			}
			p.Applying()
			p.Applied(index+1, blockOf(t, messages...), outcomes, marks)
		}
		for device, list := range want {
			slices.SortFunc(list, func(x, y Message) int { return x.Compare(&y) })
			got := rec.Find(all(device)).Messages
			for i := range got {
				got[i].Applied, got[i].Took = 0, 0
			}
			if !reflect.DeepEqual(got, list) {
				t.Fatalf("%s:\n got %+v\nwant %+v", device, got, list)
			}
		}
		if got := rec.Find(all("c")).Messages; len(got) > 0 {
			t.Fatalf("a device that has sent nothing has %+v", got)
		}
	})
}

func TestRingIsBoundedAndMissesNothingBehindItsHorizon(t *testing.T) {
	const bytesMax, blocks = 4 * chunkBytes, 20_000
	rec := recorder(bytesMax)
	p := rec.Replica(0, 0, leads)
	b, marks := blockOf(t, message("d", now())), make([]readings.Mark, 1)
	began := make([]int64, blocks+1)
	var readers sync.WaitGroup
	for index := uint64(1); index <= blocks; index++ {
		began[index] = now()
		p.Applying()
		p.Applied(index, b, nil, marks)
		if index%5000 == 0 {
			readers.Go(func() { rec.Find(all("d")) })
		}
	}
	readers.Wait()
	chunks, _ := rec.ring.view()
	if size := len(chunks) * chunkBytes; size > bytesMax {
		t.Errorf("%d bytes, want %d at most", size, bytesMax)
	}
	q := all("d")
	q.Limit = blocks
	r := rec.Find(q)
	oldest := r.Messages[len(r.Messages)-1]
	if oldest.Index == 1 || len(r.Messages) != blocks-int(oldest.Index)+1 {
		t.Fatalf("%d messages from %d on, want the latest ones without a gap", len(r.Messages), oldest.Index)
	}
	if gone := began[oldest.Index-1]; r.Since < gone || r.Since > oldest.Applied {
		t.Errorf("the horizon is %d, the last one that is gone is of %d and the oldest one here of %d", r.Since, gone, oldest.Applied)
	}
	if q.Limit = 3; len(rec.Find(q).Messages) != 4 || rec.Find(q).Messages[0].Index != blocks {
		t.Errorf("with a limit of 3: %+v", rec.Find(q).Messages)
	}
}

func TestHorizonOfAReplicaBeginsWhenItSeesEveryBlock(t *testing.T) {
	rec := recorder(1 << 20)
	if rec.Find(all("d")).Replica {
		t.Error("a replica before there is one")
	}
	p := rec.Replica(0, 7, leads)
	apply(t, p, 7, message("d", 1))
	apply(t, p, 8, message("d", 2))
	time.Sleep(time.Millisecond)
	restored := now()
	p.Restored()
	r := rec.Find(all("d"))
	if !r.Replica || r.Since < restored || r.Messages[0].Replayed || !r.Messages[0].Leader || !r.Messages[1].Replayed || r.Messages[1].Leader {
		t.Errorf("after a snapshot at %d: %+v", restored, r)
	}
	if rec.Close(0); rec.Find(all("d")).Replica {
		t.Error("a replica that is closed")
	}
}

func TestMessageIsFlushedWithItsLaneAndNotInAGap(t *testing.T) {
	rec := recorder(1 << 20)
	p, late := rec.Replica(0, 0, leads), message("d", 1<<50+2)
	late.Time = 1
	apply(t, p, 1, message("d", 1<<50+1))
	apply(t, p, 2, late)
	apply(t, p, 3, message("d", 1<<50+3))
	flushed := func(want ...bool) {
		t.Helper()
		for _, m := range rec.Find(all("d")).Messages {
			if m.Flushed != 0 != want[m.Index-1] {
				t.Errorf("entry %d is flushed at %d, want %v", m.Index, m.Flushed, want)
			}
		}
	}
	rec.Replica(1, 0, leads).Stored(telemetry.Watermarks{To: [2]uint64{9, 9}})
	flushed(false, false, false)
	p.Stored(telemetry.Watermarks{To: [2]uint64{3, 0}, Gap: telemetry.Gap{To: 1}})
	flushed(false, false, true)
	p.Stored(telemetry.Watermarks{To: [2]uint64{3, 3}})
	flushed(true, true, true)
}

func TestUnreadablePayloadIsFoundByWhomItNames(t *testing.T) {
	rec := recorder(1 << 20)
	b := blockOf(t, telemetry.Message{Reason: "cut off", Topic: "gateways/g/telemetry", Payload: []byte(`[{"device_id" : "d","sens`)},
		telemetry.Message{Reason: "no JSON", Topic: "gateways/g/telemetry", Payload: []byte("hello")})
	rec.Replica(0, 0, leads).Applied(1, b, []telemetry.Outcome{telemetry.Quarantined, telemetry.Quarantined}, nil)
	for who, reason := range map[string]string{"d": "cut off", "g": "no JSON"} {
		if got := rec.Find(all(who)).Messages; len(got) != 1 || got[0].Reason != reason {
			t.Errorf("%s has %+v, want %q", who, got, reason)
		}
	}
}

func TestSendingsTellTheWayOfEachPosition(t *testing.T) {
	rec, span := recorder(1<<20), &Span{Trace: [16]byte{1}}
	a := Answer{Shard: 2, Index: 9, Sealed: 100, Answered: 130, Took: 7}
	rec.Sent(&Answer{Shard: 3, Index: 9}, []Run{{Messages: 5}})
	rec.Sent(&a, []Run{{Messages: 2, Via: ViaHTTP}, {Messages: 1, Via: ViaGateway, Span: span}})
	want := []Sending{{a, 1, "http", ""}, {a, 2, "gateway", hex.EncodeToString(span.Trace[:])}}
	if got := rec.Sendings([]Place{{2, 9, 1}, {2, 9, 2}, {2, 10, 0}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestFloodsOfRefusalsAreCountedAndDisplaceLittle(t *testing.T) {
	rec := recorder(1 << 20)
	refuse := func(device, topic, reason string) {
		rec.Refused(&telemetry.Publish{Client: device, Device: device, Topic: topic}, &telemetry.Result{Refused: 1, Reason: reason})
	}
	refuse("quiet", "t", "denied")
	began := rec.Find(all("quiet")).RefusalsSince
	for i := range 2 * refusalsMax {
		refuse("fast", "t", fmt.Sprintf("try again in %d ms", i))
		refuse("inventive", fmt.Sprint("t", i), strings.Repeat("long", 1000))
		rec.Closed(Connection, fmt.Sprint("c", i), &net.TCPAddr{}, "keep alive")
	}
	if r := rec.Find(all("quiet")); len(r.Refusals) != 1 || r.RefusalsSince != began {
		t.Errorf("quiet: %+v", r)
	}
	if r := rec.Find(all("fast")).Refusals; len(r) != 1 || r[0].Count != 2*refusalsMax || r[0].Reason != fmt.Sprintf("try again in %d ms", 2*refusalsMax-1) {
		t.Errorf("fast: %+v", r)
	}
	if r := rec.Find(all("inventive")); len(r.Refusals) != ofDeviceMax || len(r.Refusals[0].Reason) != textBytesMax || r.RefusalsSince <= began {
		t.Errorf("inventive: %+v", r)
	}
	for i := range refusalsMax {
		refuse(fmt.Sprint("d", i), "t", "no room")
	}
	if r := rec.Find(all("quiet")); len(r.Refusals) != 0 || r.RefusalsSince <= began || len(rec.refusals[Publish].by) != refusalsMax {
		t.Errorf("a refusal is gone, and the horizon has to say so: %+v", r)
	}
}

func TestRefusalOfAGatewayIsOneOfItsDevices(t *testing.T) {
	rec := recorder(1 << 20)
	rec.Refused(&telemetry.Publish{Client: "c", Topic: "gateways/g/telemetry", Payload: []byte(`[{"device_id":"a"},{"device_id":7},{"device_id":"b"},{"device_id":"a"}]`)},
		&telemetry.Result{Refused: 1, Reason: "denied"})
	for _, who := range []string{"a", "b", "c", "g"} {
		if r := rec.Find(all(who)).Refusals; len(r) != 1 || r[0].Count != 1 || r[0].Client != "c" {
			t.Errorf("%s: %+v", who, r)
		}
	}
}

func TestAnyPayloadAndTraceParentCanBeLookedAt(t *testing.T) {
	rec := New(prometheus.NewRegistry(), Config{BytesMax: 1, Exporter: discard{}})
	rapid.Check(t, func(t *rapid.T) {
		payload := strings.Join(rapid.SliceOf(rapid.SampledFrom([]string{`"device_id"`, ":", `"`, "d", " ", "\xff"})).Draw(t, "payload"), "")
		for device := range named([]byte(payload)) {
			if !telemetry.ValidDeviceID(device) || !strings.Contains(payload, `"`+device+`"`) {
				t.Fatalf("%q names %q", payload, device)
			}
		}
		h := []byte(parent + "-x")[:rapid.IntRange(1, len(parent)+2).Draw(t, "length")]
		h[rapid.IntRange(0, len(h)-1).Draw(t, "at")] = rapid.Byte().Draw(t, "byte")
		if s := rec.Begin(&telemetry.Publish{TraceParent: string(h)}); s != nil && fmt.Sprintf("%x-%x", s.Trace, s.Parent) != string(h[3:52]) {
			t.Fatalf("%q is read as %x, %x", h, s.Trace, s.Parent)
		}
	})
}

const parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

type discard struct{}

func (discard) Export(*Span) {}

func TestPublisherDecidesWithinBoundsAndChanceOtherwise(t *testing.T) {
	sampled := func(sample float64, h string, n int) (continued, spans int) {
		rec := New(prometheus.NewRegistry(), Config{Sample: sample, Exporter: discard{}})
		rec.asked.SetLimit(0) // what is left of it does not depend on how long this takes
		for range n {
			if s := rec.Begin(&telemetry.Publish{TraceParent: h}); s != nil {
				if s.Parent != [8]byte{} {
					continued++
				}
				if s.Sampled {
					spans++
				}
			}
		}
		return continued, spans
	}
	for _, c := range []struct {
		sample           float64
		h                string
		continued, spans int
	}{
		{0, "", 0, 0}, {1, "", 0, 2000}, {0, parent, 2000, askedPerSecond}, {1, parent, 2000, 2000}, {1, parent[:53] + "00", 2000, 0},
		{0, "01" + parent[2:] + "-more", 2000, askedPerSecond},
		{1, parent + "-more", 0, 2000}, {1, strings.ToUpper(parent), 0, 2000}, {0, "ff" + parent[2:], 0, 0}, {0, "00-" + strings.Repeat("0", 32) + parent[35:], 0, 0},
	} {
		if continued, spans := sampled(c.sample, c.h, 2000); continued != c.continued || spans != c.spans {
			t.Errorf("%+v: %d continued, %d sampled", c, continued, spans)
		}
	}
	if _, spans := sampled(0.01, "", 200_000); spans < 1600 || spans > 2400 { // nine standard deviations
		t.Errorf("%d of 200,000 at 1 %%", spans)
	}
}

// BenchmarkApplied is what a replica spends on a message, and keeps of it.
func BenchmarkApplied(b *testing.B) {
	for _, n := range []int{1, 100} {
		b.Run(fmt.Sprint("block of ", n), func(b *testing.B) {
			var messages []telemetry.Message
			for i := range n {
				m := message(fmt.Sprint("sensor-", i), now()+int64(i))
				m.Time -= 20_000
				m.Readings = slices.Repeat(m.Readings, 4)
				messages = append(messages, m)
			}
			p, one, marks := recorder(32<<20).Replica(0, 0, leads), blockOf(b, messages...), make([]readings.Mark, 4*n)
			for b.Loop() {
				p.Applying()
				p.Applied(1_000_000, one, nil, marks)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/message")
			b.ReportMetric(float64(len(p.scratch)+2)/float64(n), "B/message")
		})
	}
}

// BenchmarkFind asks a full ring for a device that is not in it.
func BenchmarkFind(b *testing.B) {
	rec := recorder(32 << 20)
	p, one, marks := rec.Replica(0, 0, leads), blockOf(b, message("d", now())), make([]readings.Mark, 1)
	for range 1 << 20 {
		p.Applying()
		p.Applied(1, one, nil, marks)
	}
	for b.Loop() {
		rec.Find(all("other"))
	}
}

func TestMergedBlockIsTracedByOriginWithoutItsSkippedParts(t *testing.T) {
	rec := recorder(1 << 20)
	p, b := rec.Replica(0, 0, leads), blockOf(t, message("a", 10), message("a", 20), message("b", 30), message("a", 40))
	b.Parts = []block.Part{
		{Origin: "n0.00000001", Messages: block.Range{To: 1}},
		{Origin: "n1.00000001", Messages: block.Range{From: 1, To: 2}},
		{Origin: "n2.00000001", Messages: block.Range{From: 2, To: 4}},
	}
	p.Applying()
	p.Applied(1, b, []telemetry.Outcome{telemetry.Applied, telemetry.Unknown, telemetry.Applied, telemetry.Duplicate}, make([]readings.Mark, len(b.Readings)))
	var got []string
	for _, m := range rec.Find(all("a")).Messages {
		got = append(got, fmt.Sprintf("%s %d %d %v", m.Origin, m.Position, m.Received, m.Outcome))
	}
	if want := []string{"n2 1 40 duplicate", "n0 0 10 applied"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestMarkedReadingOfDeviceWithoutClock(t *testing.T) {
	rec, m := recorder(1<<20), message("a", 1<<50)
	m.NoTime, m.ClockUnset = true, true
	p := rec.Replica(0, 0, leads)
	p.Applying()
	p.Applied(1, blockOf(t, m), nil, []readings.Mark{{Quality: telemetry.QualityBad}})
	if got := rec.Find(all("a")).Messages; len(got) != 1 || got[0].Time != m.Time || got[0].Scored {
		t.Errorf("got %+v, want time %d and no score", got, m.Time)
	}
}
