package broker

import (
	"maps"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
)

// quietTurns are turns on a machine with the pressure that the test says.
func quietTurns(perSecond float64) (*turns, time.Time) {
	t := newTurns(Limits{Connects: perSecond, ConnectWait: time.Second})
	return t, t.filled
}

func from(addr string) netip.Prefix {
	return sourceOf(&net.TCPAddr{IP: net.ParseIP(addr), Port: 4711})
}

// fill takes what may pass at once.
func fill(t *testing.T, q *turns, now time.Time) {
	t.Helper()
	for i := range int(q.burst) {
		if w, again, _ := q.join(from("192.0.2.1"), now); w == nil || w.ready != nil || again != 0 {
			t.Fatalf("CONNECT %d of a burst of %v had to wait", i+1, q.burst)
		}
	}
}

func isReady(w *turn) bool {
	select {
	case <-w.ready:
		return true
	default:
		return false
	}
}

func TestSourcesTakeTurns(t *testing.T) {
	t.Parallel()
	q, now := quietTurns(1000)
	fill(t, q, now)
	var many []*turn
	for i := range 50 {
		w, _, start := q.join(from("192.0.2.1"), now)
		if w == nil || start != (i == 0) {
			t.Fatalf("CONNECT %d passed, or was to start the service: %v", i, start)
		}
		many = append(many, w)
	}
	one, _, _ := q.join(from("192.0.2.2"), now)
	if !q.beat(now.Add(10 * time.Millisecond)) { // two turns at least, ten at most
		t.Fatal("nobody waits any more")
	}
	if !isReady(one) || !isReady(many[0]) || isReady(many[10]) {
		t.Errorf("after a hundredth of a second: the one of its own source %v, the first of many %v, the eleventh %v", isReady(one), isReady(many[0]), isReady(many[10]))
	}
	for n := time.Duration(1); q.beat(now.Add(n * time.Second)); n++ {
		if n > 10 {
			t.Fatal("50 clients are not served in ten seconds")
		}
	}
	for i, w := range many {
		if !isReady(w) {
			t.Errorf("CONNECT %d is still waiting", i)
		}
	}
	if len(q.sources) != 0 || q.order.Len() != 0 || q.waiting != 0 {
		t.Errorf("left behind: %d sources, %d in order, %d waiting", len(q.sources), q.order.Len(), q.waiting)
	}
}

func TestOneSourceCannotFillTheQueueForOthers(t *testing.T) {
	t.Parallel()
	q, now := quietTurns(100)
	fill(t, q, now)
	in := 0
	for range 1000 {
		if w, again, _ := q.join(from("192.0.2.1"), now); w != nil {
			in++
		} else if again <= 0 {
			t.Fatal("refused without a word when to come again")
		}
	}
	if in != 101 { // what is served within the longest wait, and one
		t.Errorf("%d of one source wait, want a second's worth", in)
	}
	if w, _, _ := q.join(from("192.0.2.2"), now); w == nil {
		t.Error("the first client of another source was refused")
	}
}

func TestAPlaceIsGivenUp(t *testing.T) {
	t.Parallel()
	q, now := quietTurns(1)
	fill(t, q, now)
	w, _, _ := q.join(from("2001:db8::1"), now)
	if again, left := q.leave(w); !left || again <= 0 || q.waiting != 0 || len(q.sources) != 0 {
		t.Errorf("left %v, again in %v, %d waiting, %d sources", left, again, q.waiting, len(q.sources))
	}
	w, _, _ = q.join(from("2001:db8::1"), now)
	q.beat(now.Add(time.Minute))
	if _, left := q.leave(w); left || !isReady(w) {
		t.Error("a turn that has come was given up")
	}
}

func TestSourceIsAnAddressOrACustomersNetwork(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		a, b string
		same bool
	}{
		{"192.0.2.1", "192.0.2.1", true},
		{"192.0.2.1", "::ffff:192.0.2.1", true},
		{"192.0.2.1", "192.0.2.2", false},
		{"2001:db8:1:2::1", "2001:db8:1:2:ffff::9", true},
		{"2001:db8:1:2::1", "2001:db8:1:3::1", false},
	} {
		if got := from(c.a) == from(c.b); got != c.same {
			t.Errorf("%s and %s are one source: %v, want %v", c.a, c.b, got, c.same)
		}
	}
	if got := sourceOf(&net.UnixAddr{}); got != (netip.Prefix{}) {
		t.Errorf("an address of another kind: %v", got)
	}
}

func TestPressureIsWhatGoroutinesWaitFor(t *testing.T) {
	t.Parallel()
	p := newPressure()
	p.measure()
	if d := p.measure(); d < 0 || d > time.Minute {
		t.Errorf("got %v", d)
	}
	if p.sample[0].Value.Float64Histogram() == nil {
		t.Error("the runtime does not count what goroutines wait")
	}
}

// hung is a connection that says nothing and knows when it was closed.
type hung struct {
	net.Conn
	closed time.Time
}

func (h *hung) Close() error {
	h.closed = time.Now()
	return nil
}

// TestAFullHouseClosesWhoeverIsOldest lets 50 connections arrive at once where ten have room,
// through two listeners: each keeps its place for halfOpenMin, and the last ones keep theirs.
func TestAFullHouseClosesWhoeverIsOldest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := halfOpen{max: 10, freed: make(chan struct{}, 1)}
		start := time.Now()
		conns := make([]*hung, 50)
		var listeners sync.WaitGroup
		for l := range 2 {
			listeners.Go(func() {
				for i := l; i < len(conns); i += 2 {
					conns[i] = &hung{}
					h.enter(conns[i])
				}
			})
		}
		listeners.Wait()
		if took := time.Since(start); took != 4*halfOpenMin {
			t.Errorf("all were in after %v, want %v", took, 4*halfOpenMin)
		}
		left := map[time.Duration]int{}
		for _, c := range conns {
			if c.closed.IsZero() {
				left[0]++
			} else {
				left[c.closed.Sub(start)]++
			}
		}
		want := map[time.Duration]int{0: 10, halfOpenMin: 10, 2 * halfOpenMin: 10, 3 * halfOpenMin: 10, 4 * halfOpenMin: 10}
		if !maps.Equal(left, want) {
			t.Errorf("closed after (0: not at all) %v, want %v", left, want)
		}
	})
}

func TestAPlaceThatIsFreeIsTakenAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := halfOpen{max: 2, freed: make(chan struct{}, 1)}
		first, second := h.enter(&hung{}), h.enter(&hung{})
		start := time.Now()
		var waiting sync.WaitGroup
		for range 2 {
			waiting.Go(func() { h.enter(&hung{}) })
		}
		synctest.Wait()
		h.remove(first) // both, before anybody who waits has looked
		h.remove(second)
		waiting.Wait()
		if took := time.Since(start); took != 0 {
			t.Errorf("two places were free and taken after %v", took)
		}
		h.closeAll()
		late := &hung{}
		h.enter(late)
		if late.closed.IsZero() {
			t.Error("who enters a closed house is not closed")
		}
	})
}

func TestAFullNodeNamesTheOthersWhereThereAreAny(t *testing.T) {
	t.Parallel()
	for _, others := range []bool{true, false} {
		b := start(t, Config{ConnectionsMax: 1, OthersServe: func() bool { return others }}, newMemory())
		dial(t, b, 5, "c1", connectOptions{})
		want := packets.ErrServerBusy.Code
		if others {
			want = packets.ErrUseAnotherServer.Code
		}
		if _, ack := dial(t, b, 5, "c2", connectOptions{wantRefuse: true}); ack.ReasonCode != want {
			t.Errorf("others serve %v: got %#x, want %#x", others, ack.ReasonCode, want)
		}
		if _, ack := dial(t, b, 4, "c3", connectOptions{wantRefuse: true}); ack.ReasonCode != 3 {
			t.Errorf("others serve %v: a 3.1.1 client got %#x, want 3", others, ack.ReasonCode)
		}
	}
}
