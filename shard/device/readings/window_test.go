package readings

import (
	"math/rand/v2"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

const (
	second    = 1_000_000
	epoch2026 = int64(1_767_225_600) * second
)

// reference remembers everything and lets go by the rules of window.
type reference []struct {
	t, received int64
	hashes      []uint64
}

func (r reference) words() (n int) {
	for _, e := range r {
		n += 2 + len(e.hashes)
	}
	return n
}

func (r *reference) push(t, received int64, hashes []uint64) {
	*r = append(*r, struct {
		t, received int64
		hashes      []uint64
	}{t, received, append([]uint64(nil), hashes...)})
	for {
		n := len(*r)
		if n <= windowMessagesMin || n <= windowMessagesMax && (n <= windowMessages || r.words() <= windowWordsMax) && received-(*r)[0].received <= windowAge {
			return
		}
		*r = (*r)[1:]
	}
}

func (r reference) has(t int64, h uint64) bool {
	for _, e := range r {
		for _, x := range e.hashes {
			if e.t == t && x == h {
				return true
			}
		}
	}
	return false
}

// testWindow is a window of a shard of its own, whose sensors are not known.
type testWindow struct {
	window
	codec
}

func (w *testWindow) push(t, received int64, identities []uint64, shared bool) {
	m := message{time: t, received: received}
	for _, h := range identities {
		m.readings = append(m.readings, reading{column{scale: asIdentity}, int64(h)})
	}
	w.window.push(&w.codec, &m, shared)
}

func (w *testWindow) repeated(t int64, identities []uint64, seen []bool) bool {
	return w.window.repeated(&w.codec, t, identities, seen)
}

func (w *testWindow) bytes() []byte { return w.append(nil, &scan{}, w.shapes) }

func TestWindowRemembersExactlyWhatItsRulesSay(t *testing.T) {
	for seed := range uint64(30) {
		rnd := rand.New(rand.NewPCG(seed, 7))
		var w testWindow
		var ref reference
		now, spread := epoch2026, int64(1+seed*seed*50)
		for step := range 1200 {
			now += rnd.Int64N(int64(1 + seed*20_000))
			at := now - rnd.Int64N(spread)
			hashes := make([]uint64, 1+rnd.IntN(3))
			for i := range hashes {
				hashes[i] = uint64(i)<<8 | rnd.Uint64N(2)
			}
			seen := make([]bool, len(hashes))
			if w.mayHold(at) {
				w.repeated(at, hashes, seen)
			}
			var fresh []uint64
			for i, h := range hashes {
				if want := ref.has(at, h); seen[i] != want {
					t.Fatalf("seed %d step %d: time %d hash %d seen %v, want %v", seed, step, at, h, seen[i], want)
				}
				if !seen[i] {
					fresh = append(fresh, h)
				}
			}
			if len(fresh) > 0 {
				w.push(at, now, fresh, rnd.IntN(2) == 0)
				ref.push(at, now, fresh)
			}
			if rnd.IntN(100) == 0 { // a snapshot in between changes nothing
				var restored testWindow
				restored.decode(&restored.codec, wire.NewReader(w.bytes()), nil)
				w = restored
			}
		}
		if int(w.messages) != len(ref) {
			t.Fatalf("seed %d: %d messages, want %d", seed, w.messages, len(ref))
		}
	}
}

func TestWindowHoldsWhatAConnectionMayHaveInFlight(t *testing.T) {
	var w testWindow
	for i := range int64(1024) { // the broker's default receive maximum, largest messages
		w.push(epoch2026+i, epoch2026+i*10_000, make([]uint64, 1024), false)
	}
	seen := []bool{false}
	if w.repeated(epoch2026, []uint64{0}, seen); !seen[0] {
		t.Fatalf("the oldest of 1,024 messages is forgotten, %d are held", w.messages)
	}
	w = testWindow{}
	for i := range int64(windowMessagesMax) { // one array of the largest kind
		w.push(epoch2026+i, epoch2026, []uint64{5, 6}, false)
	}
	if w.repeated(epoch2026, []uint64{6}, seen[:1]); w.messages != windowMessagesMax || !seen[0] {
		t.Fatalf("%d messages of an array are held, want %d", w.messages, windowMessagesMax)
	}
}

func TestWindowOfAnIdleDeviceDoesNotAge(t *testing.T) {
	var w testWindow
	w.push(epoch2026, epoch2026, []uint64{1}, false)
	w.push(epoch2026+86_400*second, epoch2026+86_400*second, []uint64{2}, false)
	seen := []bool{false}
	if !w.repeated(epoch2026, []uint64{1}, seen) {
		t.Fatal("the message before a day of silence is forgotten")
	}
}

func TestIdentityTellsValuesAndSensorsApart(t *testing.T) {
	seen := map[uint64]bool{}
	for salt := range uint64(50) {
		for i := range 1000 {
			h := identity(salt*0x9E3779B97F4A7C15, float64(i)/100)
			if seen[h] {
				t.Fatalf("sensor %d, value %v looks like another one", salt, float64(i)/100)
			}
			seen[h] = true
		}
	}
	if identity(1, 0.0) == identity(1, negativeZero()) {
		t.Fatal("0 and -0 have different bits and must not look the same")
	}
}

func negativeZero() float64 { z := 0.0; return -z * 1 }

// TestWindowTellsWhatMayHaveLeftIt: the devices send a message a second, beginning with one or with a clock that is
// wrong, and then something of the past or the future.
func TestWindowTellsWhatMayHaveLeftIt(t *testing.T) {
	const hour, years = 3600 * second, 80 * 365 * 86400 * second
	for _, c := range []struct {
		what         string
		first, ahead int64 // by how much the clock is ahead: for the first message, and for the others
		at           int64 // of the message that is asked about, from the present on
		earlier      bool  // the messages came before the feature level
		want         bool
	}{
		{what: "the present", at: 0},
		{what: "the past", at: -1000 * second, want: true},
		{what: "the past, before the feature level", at: -1000 * second, earlier: true, want: true},
		{what: "the present, before the feature level", at: 0, earlier: true},
		{what: "local time for UTC", ahead: 8 * hour, at: 8*hour - 1000*second, want: true},
		{what: "local time for UTC, before the feature level", ahead: 8 * hour, at: 8*hour - 1000*second, earlier: true, want: true},
		{what: "the present after one message from the far future", first: years, at: 0},
		{what: "that message", first: years, at: years - 2000*second, want: true},
	} {
		var w testWindow
		now := epoch2026
		for i := range int64(2000) {
			now += second
			at := now + c.ahead
			if i == 0 {
				at += c.first
			}
			w.push(at, now, []uint64{uint64(i)}, false)
		}
		now += second
		if c.earlier {
			w.passed = 0
			w.assume(&w.codec, now-second)
		}
		if got := w.passedBy(now+c.at, now); got != c.want {
			t.Errorf("%s: %v, want %v", c.what, got, c.want)
		}
	}
}
