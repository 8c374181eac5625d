package simcluster

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// simPublisher has a ledger that outlives the nodes: it publishes numbered
// messages, a window of them at once, and sends again elsewhere, marked, what was
// not acknowledged in time.
type simPublisher struct {
	w      *Cluster
	client string
	topic  string
	window int
	pause  time.Duration
	text   func(seq int) string

	mu    sync.Mutex
	sent  int
	acked map[int]bool
}

const simPatience = 3 * time.Second

func (p *simPublisher) run(ctx context.Context, at int) {
	var open []int
	for ctx.Err() == nil {
		nodes := p.w.Nodes()
		open = p.connected(ctx, nodes[at%len(nodes)], open)
		at++
		simSleep(ctx, 50*time.Millisecond)
	}
}

// connected uses one node until it does not answer.
func (p *simPublisher) connected(ctx context.Context, n *Node, open []int) []int {
	c, err := n.DialMQTT(Connect{Client: p.client, Clean: true})
	if err != nil {
		return open
	}
	defer c.Close()
	for _, seq := range open {
		if c.Publish(Packet{Topic: p.topic, QoS: 1, ID: simID(seq), Dup: true, Payload: p.text(seq)}) != nil {
			return open
		}
	}
	for ctx.Err() == nil {
		for len(open) < p.window {
			seq := p.take()
			open = append(open, seq)
			if c.Publish(Packet{Topic: p.topic, QoS: 1, ID: simID(seq), Dup: false, Payload: p.text(seq)}) != nil {
				return open
			}
		}
		select {
		case got, ok := <-c.Packets:
			if !ok {
				return open
			}
			if got.Type == Puback {
				open = p.ack(open, got.ID)
			}
		case <-time.After(simPatience):
			return open
		case <-ctx.Done():
		}
		simSleep(ctx, p.pause)
	}
	return open
}

func simID(seq int) uint16 { return uint16(seq%60000) + 1 }

func (p *simPublisher) take() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sent++
	return p.sent - 1
}

func (p *simPublisher) ack(open []int, id uint16) []int {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, seq := range open {
		if simID(seq) == id {
			p.acked[seq] = true
			return append(open[:i], open[i+1:]...)
		}
	}
	return open
}

func (p *simPublisher) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.acked)
}

// simSubscriber has a durable session and goes from node to node with it.
type simSubscriber struct {
	w      *Cluster
	client string
	filter string
	ready  chan struct{} // closed when it has subscribed
	once   sync.Once

	mu    sync.Mutex
	first []string // payloads in the order in which each was first delivered
	seen  map[string]bool
}

func (s *simSubscriber) run(ctx context.Context, at int, stay func() time.Duration) {
	for ctx.Err() == nil {
		nodes := s.w.Nodes()
		s.connected(ctx, nodes[at%len(nodes)], stay())
		at++
		simSleep(ctx, 100*time.Millisecond)
	}
}

// connected takes what one node delivers, for a while or until it is silent.
func (s *simSubscriber) connected(ctx context.Context, n *Node, stay time.Duration) {
	c, err := n.DialMQTT(Connect{Client: s.client})
	if err != nil {
		return
	}
	defer c.Close()
	if !c.Present {
		if c.Subscribe(s.filter) != nil {
			return
		}
	}
	ping := time.NewTicker(time.Second)
	defer ping.Stop()
	leave, heard := time.After(stay), time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case <-leave:
			return
		case <-ping.C:
			if time.Since(heard) > simPatience || c.Ping() != nil {
				return
			}
		case p, ok := <-c.Packets:
			if !ok {
				return
			}
			heard = time.Now()
			switch p.Type {
			case Suback:
				s.once.Do(func() { close(s.ready) })
			case Publish:
				s.deliver(p.Payload)
				if c.Ack(p) != nil {
					return
				}
			}
		}
	}
}

func (s *simSubscriber) deliver(payload string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.seen[payload] {
		s.seen[payload] = true
		s.first = append(s.first, payload)
	}
}

// judge compares what was delivered with what was sent: everything acknowledged,
// nothing else, in order.
func (s *simSubscriber) judge(p *simPublisher) (errs []error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	for seq := range p.acked {
		if !s.seen[p.text(seq)] {
			errs = append(errs, fmt.Errorf("%s: command %d was acknowledged and never delivered", s.client, seq))
		}
	}
	last := -1
	for _, text := range s.first {
		var seq int
		if _, err := fmt.Sscanf(text, "%d", &seq); err != nil || seq >= p.sent || text != p.text(seq) {
			errs = append(errs, fmt.Errorf("%s: %q was delivered and never sent", s.client, text))
			continue
		}
		if seq < last {
			errs = append(errs, fmt.Errorf("%s: command %d was first delivered behind %d", s.client, seq, last))
		}
		last = max(last, seq)
	}
	return errs
}

func simSleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
