package million

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/sluice-iot/sluice/bench/mqtt"
)

// A device retries after a random pause in this range, as common firmware does.
const (
	wakeRetryMin = time.Second
	wakeRetryMax = 5 * time.Second
)

// sleepers are devices that connect for each message. Only those that are awake have a goroutine and a socket.
type sleepers struct {
	group   *group
	devices []sleeper
	order   []wakeUp     // of one round, by time
	next    atomic.Int64 // the next wake-up, counted across rounds
	acked   atomic.Int64
}

type sleeper struct {
	awake       sync.Mutex // a device that is a whole interval late must not take over its own connection
	sent, acked atomic.Int64
}

type wakeUp struct {
	offset time.Duration
	client int
}

func newSleepers(g *group) *sleepers {
	s := &sleepers{group: g, devices: make([]sleeper, g.clients), order: make([]wakeUp, g.clients)}
	for i := range s.order {
		s.order[i] = wakeUp{g.timingOf(i).offset, i}
	}
	slices.SortFunc(s.order, func(a, b wakeUp) int { return cmp.Compare(a.offset, b.offset) })
	return s
}

// due returns the number of wake-ups before a time.
func (s *sleepers) due(at time.Duration) int64 {
	interval := s.group.spec.Interval
	n, _ := slices.BinarySearchFunc(s.order, at%interval, func(w wakeUp, t time.Duration) int { return cmp.Compare(w.offset, t) })
	return int64(at/interval)*int64(len(s.order)) + int64(n)
}

// work performs one wake-up after another, until all that are due within the test have been taken.
func (s *sleepers) work(ctx context.Context) {
	g := s.group
	perRound := int64(len(s.order))
	total := s.due(g.test.cfg.Duration)
	for n := s.next.Add(1) - 1; n < total; n = s.next.Add(1) - 1 {
		client := s.order[n%perRound].client
		c := g.scheduleOf(client)
		if sleep(ctx, time.Until(g.start.Add(c.at(n/perRound)))) != nil {
			return
		}
		s.deliver(ctx, &c, &s.devices[client])
	}
}

// deliver retries until the next message of a device is acknowledged. Each attempt and round uses another address.
func (s *sleepers) deliver(ctx context.Context, c *schedule, d *sleeper) {
	d.awake.Lock()
	defer d.awake.Unlock()
	addrs := s.group.addrs
	for attempt, first := 1, c.first+int(d.acked.Load()); ; attempt++ {
		err := s.wake(ctx, c, d, addrs[(first+attempt)%len(addrs)])
		if errors.Is(err, syscall.ECONNREFUSED) && attempt%len(addrs) != 0 {
			continue // like a client whose broker's name has several addresses
		}
		if err == nil || sleep(ctx, wakeRetryMin+rand.N(wakeRetryMax-wakeRetryMin)) != nil {
			return
		}
	}
}

func (s *sleepers) wake(ctx context.Context, c *schedule, d *sleeper, addr string) error {
	g := s.group
	conn, err := g.dial(ctx, c, addr)
	if err != nil {
		return err
	}
	round := d.acked.Load()
	resend := d.sent.Swap(round+1) > round
	if resend {
		g.resent.Add(1)
	}
	e := encoders.Get().(*encoder)
	defer encoders.Put(e)
	e.packets = e.packets[:0]
	e.publish(c, g.start.UnixMicro(), round, resend)
	if err := conn.request(e.packets, mqtt.Puback, time.Now().Add(g.ackTimeout)); err != nil {
		conn.reset()
		g.disconnects.Add(1)
		g.test.noteFailure(c.client, err)
		return err
	}
	g.latency.record(time.Since(g.start)-c.at(round), 1)
	d.acked.Add(1)
	s.acked.Add(1)
	conn.leave()
	return nil
}
