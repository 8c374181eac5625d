package simcluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// patience is how long a client waits for a response before it tries another node.
const patience = 1500 * time.Millisecond

// keepAlive outlasts every fault, so a subscriber leaves by itself only a node that has lost power.
const keepAlive = 20 * time.Second

// message identifies one transmission. A resend has the sequence of its original, and a later connection.
type message struct {
	topic      string
	connection int
	sequence   int
}

// The payload is valid telemetry, in which a resend differs only by an attribute.
const payloadFormat = `{"timestamp":%d,"connection":"%d","sensors":{"sequence":%d}}`

func (m message) payload() string {
	return fmt.Sprintf(payloadFormat, simTime(m.sequence), m.connection, m.sequence)
}

func parseMessage(p Packet) (m message, err error) {
	numbers := strings.FieldsFunc(p.Payload, func(r rune) bool { return r < '0' || r > '9' })
	if len(numbers) != 3 {
		return m, fmt.Errorf("payload %q is no message", p.Payload)
	}
	m.topic = p.Topic
	m.connection, _ = strconv.Atoi(numbers[1]) // digits only
	m.sequence, _ = strconv.Atoi(numbers[2])
	return m, nil
}

// publisher sends numbered messages with QoS 1. It changes its node at random and after a timeout, and then resends in order.
type publisher struct {
	options Connect
	topic   string
	retain  bool
	window  int

	mu       sync.Mutex
	sent     []time.Duration // when each sequence was first sent
	acked    int             // the sequences below it are acknowledged
	finished bool
}

// run publishes until ctx ends, and then until everything is acknowledged.
func (p *publisher) run(ctx context.Context, c *Cluster, rng *rand.Rand, abort <-chan struct{}) {
	for connection := 1; !p.finish(ctx); connection++ {
		select {
		case <-abort:
			return
		case <-time.After(20 * time.Millisecond):
		}
		nodes := c.Nodes()
		if conn, err := nodes[rng.IntN(len(nodes))].DialMQTT(p.options); err == nil {
			p.use(ctx, conn, connection, time.Duration(rng.Int64N(int64(15*time.Second))))
			conn.Close()
		}
	}
}

func (p *publisher) finish(ctx context.Context) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.finished = ctx.Err() != nil && p.acked == len(p.sent)
	return p.finished
}

func (p *publisher) use(ctx context.Context, conn *MQTT, connection int, stay time.Duration) {
	next := p.acked
	for leave := time.Now().Add(stay); !p.finish(ctx); time.Sleep(250 * time.Millisecond) {
		for ; next < p.acked+p.window && (ctx.Err() == nil || next < len(p.sent)); next++ {
			packet := Packet{Topic: p.topic, QoS: 1, Retain: p.retain, ID: simID(next), Dup: next < len(p.sent)}
			packet.Payload = message{p.topic, connection, next}.payload()
			if !packet.Dup {
				p.mu.Lock()
				p.sent = append(p.sent, Elapsed())
				p.mu.Unlock()
			}
			if conn.Publish(packet) != nil {
				return
			}
		}
		if time.Now().After(leave) {
			return
		}
		for p.acked < next {
			if _, err := conn.Await(Puback, patience); err != nil {
				return
			}
			p.mu.Lock()
			p.acked++
			p.mu.Unlock()
		}
	}
}

// progress returns the time at which each acknowledged message was first sent.
func (p *publisher) progress() (acknowledged []time.Duration, finished bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sent[:p.acked], p.finished
}

// subscriber records what each of its connections receives. With a node, it stays there.
type subscriber struct {
	options Connect
	filters []string
	node    *Node
	birth   *Packet // published after each CONNACK

	mu          sync.Mutex
	connections []*reception
}

// reception is the record of one connection.
type reception struct {
	present    bool
	subscribed time.Duration // when its SUBACK arrived; 0 before
	packets    []Packet
	times      []time.Duration
	ended      bool
}

func (s *subscriber) run(ctx context.Context, c *Cluster, rng *rand.Rand) {
	for ; ctx.Err() == nil; simSleep(ctx, 50*time.Millisecond) {
		n, stay := s.node, time.Hour
		if nodes := c.Nodes(); n == nil {
			n = nodes[rng.IntN(len(nodes))]
			stay = time.Duration(rng.Int64N(int64(20 * time.Second)))
		}
		if conn, err := n.DialMQTT(s.options); err == nil {
			s.use(ctx, conn, stay)
			conn.Close()
		}
	}
}

func (s *subscriber) use(ctx context.Context, conn *MQTT, stay time.Duration) {
	r := &reception{present: conn.Present}
	s.update(func() { s.connections = append(s.connections, r) })
	defer s.update(func() { r.ended = true })
	if len(s.filters) > 0 && conn.Subscribe(s.filters...) != nil || s.birth != nil && conn.Publish(*s.birth) != nil {
		return
	}
	ping := time.NewTicker(keepAlive)
	defer ping.Stop()
	heard := time.Now()
	for leave := time.After(stay); ; {
		select {
		case <-ctx.Done():
			return
		case <-leave:
			return
		case <-ping.C:
			if time.Since(heard) > 2*keepAlive || conn.Ping() != nil {
				return
			}
		case p, ok := <-conn.Packets:
			if !ok {
				return
			}
			heard = time.Now()
			s.update(func() { r.add(p) })
			if p.Type == Publish && conn.Ack(p) != nil {
				return
			}
		}
	}
}

func (r *reception) add(p Packet) {
	switch p.Type {
	case Suback:
		r.subscribed = Elapsed()
	case Publish:
		r.packets = append(r.packets, p)
		r.times = append(r.times, Elapsed())
	}
}

func (s *subscriber) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

// history returns a copy of the records.
func (s *subscriber) history() (out []reception) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.connections {
		out = append(out, *r)
	}
	return out
}

// subscribed returns an error until the present connection has its SUBACK.
func (s *subscriber) subscribed() error {
	if h := s.history(); len(h) == 0 || h[len(h)-1].ended || h[len(h)-1].subscribed == 0 {
		return fmt.Errorf("%s has not subscribed", s.options.Client)
	}
	return nil
}

// payloads returns the payloads of all connections, joined by spaces.
func (s *subscriber) payloads() string {
	var all []string
	for _, r := range s.history() {
		for _, p := range r.packets {
			all = append(all, p.Payload)
		}
	}
	return strings.Join(slices.Compact(all), " ")
}

// actors runs clients until the end of a test.
type actors struct {
	cluster *Cluster
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	started uint64
}

func newActors(c *Cluster) *actors {
	a := &actors{cluster: c}
	a.ctx, a.cancel = context.WithCancel(context.Background())
	return a
}

func (a *actors) start(run func(*rand.Rand)) {
	a.started++
	rng := rand.New(rand.NewPCG(a.cluster.cfg.Seed, 100+a.started))
	a.running.Go(func() { run(rng) })
}

// subscribe starts s, and waits for its SUBACK if it has filters.
func (a *actors) subscribe(s *subscriber) *subscriber {
	a.start(func(rng *rand.Rand) { s.run(a.ctx, a.cluster, rng) })
	if len(s.filters) > 0 {
		a.cluster.Must("a subscription is acknowledged", s.subscribed)
	}
	return s
}

func (a *actors) stop() {
	a.cancel()
	a.running.Wait()
}
