package edgeproto

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/sluice-iot/sluice/telemetry"
)

// describe prints everything that the encoding preserves.
func describe(m *Message) string {
	rest := *m
	rest.Readings = nil
	text := fmt.Sprintf("%+v", rest)
	for _, r := range m.Readings {
		text += fmt.Sprintf(" %q=%x,%v", r.Sensor, math.Float64bits(r.Value.Float64()), r.Value.Kind == telemetry.KindBool)
	}
	return text
}

var anyMessage = rapid.Custom(func(t *rapid.T) (m Message) {
	name := rapid.SampledFrom([]string{"", "a", "b", "c", "température"})
	flag := func() bool { return rapid.Bool().Draw(t, "flag") }
	m.Device, m.Time, m.Received = name.Draw(t, "device"), rapid.Int64().Draw(t, "time"), rapid.Int64().Draw(t, "received")
	m.NoTime, m.ClockUnset, m.Derived, m.Monitored = flag(), flag(), flag(), flag()
	m.Epoch, m.Nulls, m.Dup[3] = rapid.Uint32().Draw(t, "epoch"), rapid.Uint32().Draw(t, "nulls"), rapid.Byte().Draw(t, "key")
	m.Backfill = telemetry.Backfill(rapid.IntRange(0, 2).Draw(t, "backfill"))
	if flag() {
		m.Reason, m.Topic, m.Payload = "invalid", name.Draw(t, "topic"), rapid.SliceOf(rapid.Byte()).Draw(t, "payload")
	}
	for _, sensor := range rapid.SliceOfN(name, 0, 4).Draw(t, "sensors") {
		values := []telemetry.Value{
			{Kind: telemetry.KindDecimal, Mantissa: rapid.Int64Range(-1<<53, 1<<53).Draw(t, "digits"), Scale: rapid.Uint8Range(1, 18).Draw(t, "scale")},
			{Kind: telemetry.KindInt64, Mantissa: rapid.Int64().Draw(t, "integer")},
			{Kind: telemetry.KindBool, Mantissa: rapid.Int64Range(0, 1).Draw(t, "bool")},
			telemetry.FloatValue(rapid.Float64().Draw(t, "float")),
		}
		m.Readings = append(m.Readings, telemetry.Reading{Sensor: sensor, Value: rapid.SampledFrom(values).Draw(t, "value")})
	}
	for _, key := range rapid.SliceOfN(name, 0, 2).Draw(t, "keys") {
		m.Attributes = append(m.Attributes, telemetry.Attribute{Key: key, Value: name.Draw(t, "text")})
	}
	return m
})

// transfer sends messages as one batch, and returns the bytes of its frames.
func transfer(t rapid.TB, e *Encoder, r *Receiver, messages []Message) (bytes int) {
	var got, want []string
	for i := range messages {
		e.Add(&messages[i])
		want = append(want, describe(&messages[i]))
	}
	for batch := e.Finish(nil); len(batch) > 0; {
		var frame []byte
		frame, batch = e.AppendFrame(nil, batch, 7)
		bytes += len(frame)
		if err := r.Receive(frame, func(m *Message) { got = append(got, describe(m)) }); err != nil {
			t.Fatal(err)
		}
	}
	if !slices.Equal(got, want) || r.Backlog != 7 {
		t.Fatalf("backlog %d, got\n%s\nwant\n%s", r.Backlog, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	return bytes
}

func TestBatchesRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		e, r := &Encoder{}, &Receiver{}
		for _, batch := range rapid.SliceOf(rapid.SliceOf(anyMessage)).Draw(t, "batches") {
			transfer(t, e, r, batch)
		}
	})
}

func sample(device string, minute int64) (m Message) {
	m.Device, m.Time = device, 1_790_000_000_000_000+minute*60_000_000
	for i, name := range []string{"temperature", "humidity", "light", "co2"} {
		m.Readings = append(m.Readings, telemetry.Reading{Sensor: name, Value: telemetry.Value{Kind: telemetry.KindDecimal, Mantissa: 2150 + minute*int64(i), Scale: 2}})
	}
	return m
}

func TestSteadyMessageTakesOneBytePerField(t *testing.T) {
	e, r := &Encoder{}, &Receiver{}
	for minute := range int64(10) {
		if got := transfer(t, e, r, []Message{sample("a", minute), sample("b", minute)}); minute > 1 && got != 3+2*6 {
			t.Errorf("minute %d takes %d bytes, want 15", minute, got)
		}
	}
}

func TestHistoryStaysBoundedAndLargeBatchesAreFramed(t *testing.T) {
	e, r, random := &Encoder{}, &Receiver{}, rand.New(rand.NewPCG(1, 2))
	for range 6 {
		var batch []Message
		for range 2000 {
			batch = append(batch, sample(fmt.Sprint(random.Uint64()), 0))
		}
		if bytes := transfer(t, e, r, batch); bytes <= FrameBytes || r.decoder.bytes > 2*historyBytes {
			t.Fatalf("the batch has %d bytes and the history %d", bytes, r.decoder.bytes)
		}
	}
}

func TestDecoderNamesMissingHistoryAndNewerVersion(t *testing.T) {
	var e Encoder
	e.Finish(nil)
	for want, batch := range map[string][]byte{"preceding batch": e.Finish(nil), "version 2": {0x20}, "empty": nil} {
		if err := new(Decoder).Decode(batch, func(*Message) {}); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestFrameAfterAGapIsRefused(t *testing.T) {
	e, r := &Encoder{}, &Receiver{}
	for minute := range int64(300) {
		transfer(t, e, r, []Message{sample("a", minute)})
	}
	var frame []byte
	for minute := range int64(2) {
		e.Add(new(sample("a", minute)))
		frame, _ = e.AppendFrame(nil, e.Finish(nil), 0)
	}
	if err := r.Receive(frame, func(m *Message) { t.Errorf("decoded %s", describe(m)) }); !errors.Is(err, ErrInvalid) {
		t.Errorf("got %v", err)
	}
}

func FuzzDecode(f *testing.F) {
	for seed := range 20 {
		var e Encoder
		for i := range 1 + seed%4 {
			e.Add(new(anyMessage.Example(4*seed + i)))
		}
		f.Add(e.Finish(nil))
	}
	f.Fuzz(func(t *testing.T, batch []byte) {
		e, r := &Encoder{}, &Receiver{}
		_ = new(Decoder).Decode(batch, func(m *Message) {
			if m.Reason == "" {
				m.Topic, m.Payload = "", nil
			}
			transfer(t, e, r, []Message{*m})
		})
	})
}
