package broker

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// barrierLogin holds every client until a number of them are being authenticated.
type barrierLogin struct {
	left atomic.Int64
	all  chan struct{}
}

func (l *barrierLogin) Authenticate(ctx context.Context, _ Credentials) (Identity, error) {
	if l.left.Add(-1) == 0 {
		close(l.all)
	}
	select {
	case <-l.all:
	case <-ctx.Done():
	}
	return Identity{}, ctx.Err()
}

func TestConnectionLimitIsExactAndRefusesEarly(t *testing.T) {
	t.Parallel()
	const limit, clients = 3, 20
	login := &barrierLogin{all: make(chan struct{})}
	login.left.Store(clients)
	b := start(t, Config{ConnectionsMax: limit, Authenticator: login, ConnectTimeout: time.Minute}, newMemory())
	var all []*client
	for i := range clients {
		c := dialRaw(t, b)
		c.v = 5
		c.send(connectPacket(5, fmt.Sprint("c", i), connectOptions{}))
		all = append(all, c)
	}
	accepted := 0
	for _, c := range all {
		if c.read().ReasonCode == 0 {
			accepted++
		}
	}
	if accepted != limit {
		t.Fatalf("%d clients were accepted, want %d", accepted, limit)
	}
	late, ack := dial(t, b, 5, "late", connectOptions{wantRefuse: true})
	if reason := ack.Properties.ReasonString; !strings.Contains(reason, "limit of 3 connections") || login.left.Load() != 0 {
		t.Errorf("refused with %q after %d authentications, want the limit and none", reason, -login.left.Load())
	}
	for _, c := range append(all, late) {
		c.Close()
	}
	eventually(t, "everything is released", func() bool { return b.reserved.Load() == 0 && b.sockets.Load() == 0 })
	dial(t, b, 5, "late", connectOptions{})
}

func TestListenerPausesAtTheSocketLimit(t *testing.T) {
	t.Parallel()
	b := start(t, Config{SocketsMax: 1}, newMemory())
	first, _ := dial(t, b, 5, "first", connectOptions{})
	second := dialRaw(t, b)
	second.v = 5
	second.send(connectPacket(5, "second", connectOptions{}))
	second.quiet(100 * time.Millisecond)
	first.Close()
	second.expect(packets.Connack, 0)
}

// slowClose is a connection whose Close waits for a signal.
type slowClose struct {
	inside
	proceed <-chan struct{}
}

func (c *slowClose) Close() error {
	<-c.proceed
	return c.inside.Close()
}

func TestIdleConnectionsCloseOnBoundedGoroutines(t *testing.T) {
	t.Parallel()
	const surplus = 50
	b := start(t, Config{Limits: Limits{Connects: 1e9}}, newMemory())
	blocked, proceed := context.WithCancel(t.Context())
	defer proceed()
	for i := range closersMax + surplus {
		c := &slowClose{inside{in: connectPacket(5, fmt.Sprint("c", i), connectOptions{})}, blocked.Done()}
		b.track()
		b.serve(t.Context(), c, &Endpoint{}, b.halfOpen.enter(c))
	}
	all := b.all()
	for _, c := range all {
		eventually(t, "the connection is idle", func() bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.life.parked && !c.out.pumping
		})
		c.Conn.(*slowClose).written = 0
		c.fail(packets.ErrKeepAliveTimeout)
	}
	if got := b.closers.len(); got != surplus {
		t.Errorf("%d connections wait for a worker, want %d", got, surplus)
	}
	proceed()
	eventually(t, "all are closed", func() bool { return len(b.all()) == 0 })
	for _, c := range all {
		if c.Conn.(*slowClose).written == 0 {
			t.Fatalf("%s received no DISCONNECT", c.client)
		}
	}
}

// countingShards counts lookups, which block while hold is locked, and attaches.
type countingShards struct {
	Cluster
	hold              sync.RWMutex
	lookups, attaches atomic.Int64
}

func (c *countingShards) ShardOf(string) telemetry.ShardID {
	c.hold.RLock()
	defer c.hold.RUnlock()
	c.lookups.Add(1)
	return 99
}

func (c *countingShards) Attach(session.Ref) { c.attaches.Add(1) }

func TestRechecksOfManyShardsShareAPass(t *testing.T) {
	t.Parallel()
	shards := &countingShards{}
	b := startWith(t, Config{}, newMemory(), func(c Cluster) Cluster { shards.Cluster = c; return shards })
	dial(t, b, 5, "c", connectOptions{})
	shards.hold.Lock()
	shards.lookups.Store(0)
	for id := range telemetry.ShardID(100) {
		b.Recheck(id)
	}
	shards.hold.Unlock()
	eventually(t, "the client is attached", func() bool { return shards.attaches.Load() == 1 })
	if got := shards.lookups.Load(); got > 2 {
		t.Errorf("got %d passes, want at most 2", got)
	}
}
