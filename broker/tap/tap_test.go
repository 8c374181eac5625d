package tap

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// byPrefix knows only exact filters, and those that end with #.
func byPrefix(filter, topic string) bool {
	prefix, wild := strings.CutSuffix(filter, "#")
	return topic == filter || wild && strings.HasPrefix(topic, prefix)
}

func event(topic string, payload []byte) *Event {
	return &Event{Publish: &telemetry.Publish{Topic: topic, Payload: payload}, Outcome: NoMapping}
}

func read(t *testing.T, tap *Tap, filter string, after Position) Batch {
	t.Helper()
	b, err := tap.Read(filter, after, 1000)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestABusyFilterIsSampledAndAQuietOneIsComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tap := New(byPrefix)
		all := read(t, tap, "#", Position{})
		quiet := read(t, tap, "quiet", Position{})
		for second := range 10 {
			for range 1000 {
				tap.Offer(event("busy", []byte("1")))
				time.Sleep(time.Millisecond)
			}
			tap.Offer(event("quiet", []byte("1")))
			all = read(t, tap, "#", all.Next)
			if n := len(all.Messages); n+int(all.Skipped) != 1001 || second > 0 && (n < 99 || n > 101) {
				t.Fatalf("second %d: %d shown and %d skipped, want 100 of 1001", second, n, all.Skipped)
			}
		}
		if quiet = read(t, tap, "quiet", quiet.Next); len(quiet.Messages) != 10 || quiet.Skipped != 0 {
			t.Errorf("the quiet filter has %d messages and skips %d, want 10 and 0", len(quiet.Messages), quiet.Skipped)
		}
	})
}

func TestASkippedMessageIsNotCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tap := New(byPrefix)
		read(t, tap, "#", Position{})
		e := event("t", make([]byte, 1000))
		for range 1000 {
			tap.Offer(e)
		}
		if n := testing.AllocsPerRun(100, func() { tap.Offer(e) }); n != 0 {
			t.Errorf("%v allocations, want 0", n)
		}
	})
}

func TestASlowReaderLosesTheOldestMessagesAndIsTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tap := New(byPrefix)
		start := read(t, tap, "#", Position{})
		payload := make([]byte, 2*PayloadBytesMax)
		for i := range 50 {
			payload[0] = byte(i)
			tap.Offer(event("t", payload))
			time.Sleep(time.Second)
		}
		b := read(t, tap, "#", start.Next)
		n := len(b.Messages)
		if n == 0 || n*PayloadBytesMax > keptBytesMax || n+int(b.Skipped) != 50 {
			t.Fatalf("%d kept and %d skipped of 50", n, b.Skipped)
		}
		if m := b.Messages[0]; int(m.Payload[0]) != 50-n || len(m.Payload) != PayloadBytesMax || m.Bytes != len(payload) {
			t.Errorf("the oldest of %d is number %d, with %d of %d bytes", n, m.Payload[0], len(m.Payload), m.Bytes)
		}
	})
}

func TestWatchesAreBoundedAndEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tap := New(byPrefix)
		for i := range watchesMax {
			read(t, tap, fmt.Sprint(i), Position{})
		}
		if _, err := tap.Read("more", Position{}, 1); !errors.Is(err, ErrFull) {
			t.Fatalf("one watch too many: %v, want ErrFull", err)
		}
		time.Sleep(idleAfter)
		first := read(t, tap, "0", Position{})
		read(t, tap, "more", Position{})
		if read(t, tap, "0", first.Next).Interrupted {
			t.Error("a watch with a reader gave way")
		}
		time.Sleep(lease + time.Second)
		tap.Offer(event("0", nil))
		if tap.Active() {
			t.Error("watches outlive their lease")
		}
		if !read(t, tap, "0", first.Next).Interrupted {
			t.Error("the reader is not told that the watch had ended")
		}
	})
}

func TestTelemetryWithoutATopicMatchesTheTopicOfItsDevice(t *testing.T) {
	payload := []byte(`{"device_id":"pump","sensors":{"t":1}}`)
	for filter, want := range map[string]int{"#": 1, "devices/pump/#": 1, "devices/pump/telemetry": 1, "devices/pum/#": 0, "devices/pump/commands": 0, "hall/#": 0} {
		tap := New(byPrefix)
		start := read(t, tap, filter, Position{})
		e := Ingested(&telemetry.Publish{Payload: bytes.Clone(payload)}, &telemetry.Result{Applied: 1})
		tap.Offer(&e)
		clear(e.Publish.Payload) // its owner reuses it
		got := read(t, tap, filter, start.Next).Messages
		if len(got) != want || want == 1 && got[0].Telemetry()[0].Device != "pump" {
			t.Errorf("%s: %v, want %d messages of the pump", filter, got, want)
		}
	}
}

func BenchmarkOffer(b *testing.B) {
	tap := New(byPrefix)
	e := event("devices/pump/telemetry", make([]byte, 200))
	b.Run("unwatched", func(b *testing.B) {
		for b.Loop() {
			tap.Offer(e)
		}
	})
	tap.Read("#", Position{}, 1)
	b.Run("watched", func(b *testing.B) {
		for b.Loop() {
			tap.Offer(e)
		}
	})
}
