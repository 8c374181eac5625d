package broker

import (
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func newHalfOpen(places int) *halfOpen {
	return &halfOpen{max: places, answeredGrace: DefaultHandshakeTimeout / answeredShare, freed: make(chan struct{}, 1)}
}

// Each device is silent for 3 s, and they arrive several times as fast as places become free.
func TestSlowDevicesFinishHoweverManyArrive(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const places, seconds = 4096, 12
		h := newHalfOpen(places)
		var devices sync.WaitGroup
		var finished atomic.Int64
		for end := time.Now().Add(seconds * time.Second); time.Now().Before(end); time.Sleep(100 * time.Microsecond) {
			place := h.enter(&hung{})
			devices.Go(func() {
				time.Sleep(3 * time.Second)
				if !h.remove(place) {
					finished.Add(1)
				}
			})
		}
		devices.Wait()
		if want := int64((places - turnoverMin) * seconds / 3); finished.Load() < want {
			t.Errorf("%d devices finished, want at least %d", finished.Load(), want)
		}
	})
}

func TestOnlyAConnectionWithoutProgressMakesRoom(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		progress func(*halfOpen, *entrant)
		grace    time.Duration
	}{
		{"silent", func(*halfOpen, *entrant) {}, halfOpenMin},
		{"partial", func(h *halfOpen, p *entrant) { _ = h.received(p, 1) }, partialGrace},
		{"answered", (*halfOpen).answer, 15 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHalfOpen(2)
			moving, stopped := h.enter(&hung{}), h.enter(&hung{})
			c.progress(h, stopped)
			var reader sync.WaitGroup
			reader.Go(func() {
				for range 10 {
					_ = h.received(moving, 100)
					time.Sleep(4 * time.Second)
				}
			})
			synctest.Wait()
			start := time.Now()
			h.enter(&hung{})
			if took := time.Since(start); took != c.grace || !h.remove(stopped) || h.remove(moving) {
				t.Errorf("%s: room after %v, want %v; displaced: stopped %v, moving %v", c.name, took, c.grace, stopped.displaced, moving.displaced)
			}
			reader.Wait()
		})
	}
}

func TestFewHalfOpenConnectionsMayHaveMuchInput(t *testing.T) {
	t.Parallel()
	h := newHalfOpen(4096)
	var last *entrant
	for range largeMin {
		last = h.enter(&hung{})
		if err := h.received(last, placeInputBytes+1); err != nil {
			t.Fatal(err)
		}
	}
	p := h.enter(&hung{})
	if err := h.received(p, placeInputBytes); err != nil {
		t.Errorf("ordinary input: %v", err)
	}
	if err := h.received(p, 1); !errors.Is(err, errNoRoomForInput) {
		t.Errorf("one more large input: got %v, want %v", err, errNoRoomForInput)
	}
	h.remove(last)
	if err := h.received(p, 1); err != nil {
		t.Errorf("after a large one has left: %v", err)
	}
}

func TestSilentSocketsAtTheSocketLimitMakeRoom(t *testing.T) {
	t.Parallel()
	closed := make(chan Unfinished, 20)
	b := start(t, Config{SocketsMax: 5, HandshakeTimeout: time.Hour, Unfinished: func(u Unfinished) { closed <- u }}, newMemory())
	for range 7 {
		dialRaw(t, b)
	}
	c, _ := dial(t, b, 4, "quick", connectOptions{})
	c.ping()
	if u := <-closed; !u.Displaced || u.Stage != stageConnect {
		t.Errorf("got %+v, want a displaced connection that owed its CONNECT", u)
	}
}

func TestATimeoutIsReportedWithAddressAndStage(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	a.Issue("broker", 2, "")
	closed := make(chan Unfinished, 1)
	cfg := Config{HandshakeTimeout: 300 * time.Millisecond, Endpoints: layersOf(a), Unfinished: func(u Unfinished) { closed <- u }}
	b := start(t, cfg, newMemory())
	for i, addr := range b.Addrs() {
		e := &b.cfg.Endpoints[i]
		want := stageConnect
		switch {
		case len(e.ProxyFrom) > 0:
			want = stageProxy
		case e.TLS != nil:
			want = stageTLS
		case e.WebSocket != nil:
			want = stageWebSocket
		}
		nc := dialTCP(t, addr)
		if u := <-closed; u.Stage != want || u.Displaced || u.Remote.String() != nc.LocalAddr().String() {
			t.Errorf("%s: got %+v, want a timeout of %s at %s", e.name(), u, nc.LocalAddr(), want)
		}
		nc.Close()
	}
}

func TestAPublishThatArrivesSlowlyKeepsItsConnectionAlive(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	ingest := newMemory()
	ingest.auto = applied
	b := start(t, Config{}, ingest)
	c, _ := dial(t, b, 4, "slow", connectOptions{keepAlive: 3})
	publish := c.encode(pub{topic: "devices/slow/telemetry", payload: strings.Repeat("x", 500), qos: 1, id: 1})
	for part := range slices.Chunk(publish, 8) { // 6.6 s, and the keep-alive allows 4.5
		c.send(part)
		time.Sleep(100 * time.Millisecond)
	}
	c.expect(packets.Puback, 1)
}

func TestASubscriberThatReadsSlowlyOutlastsTheWriteTimeout(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	b := start(t, Config{WriteTimeout: 3 * time.Second}, newMemory())
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Serve(t.Context(), narrow{l}, nil); err != nil {
		t.Fatal(err)
	}
	dialer := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 4096) })
	}}
	nc, err := dialer.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	reader := mustHello(t, nc, "reader")
	reader.subscribe("big", 0)
	sender, _ := dial(t, b, 4, "sender", connectOptions{})
	const size, part = 200_000, 2000
	sender.publish(pub{topic: "big", payload: strings.Repeat("x", size)})
	if err := nc.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	for got := 0; got < size; got += part { // 6 s
		if _, err := io.ReadFull(nc, make([]byte, part)); err != nil {
			t.Fatalf("after %d of %d bytes: %v", got, size, err)
		}
		time.Sleep(60 * time.Millisecond)
	}
}

func TestWaitingHandshakesAreShedOnlyAfterOthersHaveGivenUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := &handshakes{}
		var waiting []*handshakeTurn
		for range 4 * impatientMin {
			waiting = append(waiting, h.enter(false))
		}
		wantShed := func(want int, when string) {
			t.Helper()
			h.leave()
			if got := len(slices.DeleteFunc(slices.Clone(waiting), func(w *handshakeTurn) bool { return !w.shed })); got != want {
				t.Errorf("%s: %d are shed, want %d", when, got, want)
			}
		}
		time.Sleep(time.Minute)
		wantShed(0, "with patient clients")
		for _, w := range waiting[impatientMin : 2*impatientMin] {
			h.cancel(w)
		}
		wantShed(shedPerTurn, "after others have given up")
		h.enter(false)
		wantShed(shedPerTurn, "with a new client to serve")
		time.Sleep(impatienceMemory)
		wantShed(shedPerTurn, "a minute later")
	})
}
