package rehearsal

import (
	"bufio"
	"context"
	"fmt"
	"maps"
	"math"
	"net"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/bench/mqtt"
	"github.com/sluice-iot/sluice/bench/reference"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	edgeClient = "plant-controller"
	window     = 1000       // unacknowledged messages of a connection, whose packet IDs are 1 to window
	otherID    = window + 1 // of the result of a command
)

// connections returns the devices of each client. A concentrator speaks for about a thousand.
func connections(r *reference.Routine) map[string][]int {
	clients := map[string][]int{}
	for i := range r.Devices {
		id := fmt.Sprint("concentrator-", i/7%max(6, r.Devices/1000))
		if r.Direct(i) {
			id = r.ID(i)
		} else if r.AtEdge(i) {
			id = edgeClient
		}
		clients[id] = append(clients[id], i)
	}
	return clients
}

// fleet publishes a routine over MQTT, on schedule whatever the cluster does, and executes commands.
type fleet struct {
	site       *production
	routine    reference.Routine
	firstRound int
	senders    []*sender
	connected  atomic.Int64
	begun      chan struct{}
	end        atomic.Int64 // in microseconds; only earlier messages are sent
	stop       func()

	mu       sync.Mutex
	latency  *hdrhistogram.Histogram // in milliseconds, from a message's timestamp to its PUBACK
	executed map[string]bool         // "DEVICE COMMAND-ID"
}

func newLatency() *hdrhistogram.Histogram { return hdrhistogram.New(1, time.Hour.Milliseconds(), 2) }

// startFleet connects all clients, and then begins a round.
func (p *production) startFleet(round int) *fleet {
	f := &fleet{site: p, routine: p.routine, firstRound: round, begun: make(chan struct{}), latency: newLatency(), executed: map[string]bool{}}
	f.end.Store(math.MaxInt64)
	var tasks []func(context.Context)
	connecting := make(chan struct{}, 32)
	for id, devices := range connections(&p.routine) {
		s := &sender{fleet: f, id: id, devices: devices, direct: p.routine.Direct(devices[0]), connecting: connecting}
		f.senders = append(f.senders, s)
		tasks = append(tasks, s.run)
	}
	f.stop = background(p.t, tasks...)
	must(p.t, p.await(f.online))
	f.routine.Start = time.Now().Truncate(time.Millisecond).Add(-time.Duration(round) * f.routine.Interval)
	close(f.begun)
	return f
}

func (f *fleet) online(context.Context) error {
	if n := int(f.connected.Load()); n < len(f.senders) {
		return fmt.Errorf("only %d of %d clients are connected: %w", n, len(f.senders), f.site.journal.unexplained())
	}
	return nil
}

// reach waits until the cluster has acknowledged every message before a time.
func (f *fleet) reach(at time.Time) error {
	time.Sleep(time.Until(at))
	return f.site.await(func(ctx context.Context) error {
		if err := f.acknowledged(at); err != nil {
			return err
		}
		return f.forwarded(ctx, at)
	})
}

// acknowledged fails until every message before a time has its PUBACK.
func (f *fleet) acknowledged(at time.Time) error {
	for _, s := range f.senders {
		if next := f.routine.Time(s.message(s.acked.Load())); next.Before(at) {
			return fmt.Errorf("%s is %v behind", s.id, time.Since(next).Round(time.Second))
		}
	}
	return nil
}

// forwarded fails until the last message of the edge agent before a time has arrived.
func (f *fleet) forwarded(ctx context.Context, at time.Time) error {
	var latest client.ReadingsQuery
	for i := range f.routine.Devices {
		if !f.routine.AtEdge(i) {
			continue
		}
		for round := range f.routine.Rounds(i, at) {
			if sent := f.routine.Time(i, round); round >= f.firstRound && sent.After(latest.From) {
				latest = client.ReadingsQuery{Device: f.routine.ID(i), From: sent, To: sent.Add(time.Millisecond)}
			}
		}
	}
	for _, err := range f.site.api.Readings(ctx, latest) {
		return err
	}
	return fmt.Errorf("the edge agent has not delivered the message of %s at %v", latest.Device, latest.From)
}

// finish ends the routine, and returns the time before which all messages were sent. The clients stay connected.
func (f *fleet) finish() (time.Time, error) {
	end := time.Now().Add(time.Second).Truncate(time.Millisecond)
	f.end.Store(end.UnixMicro())
	return end, f.reach(end)
}

// takeLatency returns the acknowledgements since the previous call.
func (f *fleet) takeLatency() *hdrhistogram.Histogram {
	f.mu.Lock()
	defer f.mu.Unlock()
	taken := f.latency
	f.latency = newLatency()
	return taken
}

func (f *fleet) executions() map[string]bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.executed)
}

// sender is one client. After a reconnection, it resends what was not acknowledged.
type sender struct {
	*fleet
	id         string
	devices    []int
	direct     bool
	connecting chan struct{} // bounds the handshakes of the fleet
	acked      atomic.Int64
	sent       int64
	reports    []string // topics of the results that have no PUBACK yet
}

func (s *sender) message(n int64) (device, round int) {
	return s.devices[int(n)%len(s.devices)], s.firstRound + int(n)/len(s.devices)
}

func (s *sender) run(ctx context.Context) {
	for again := true; again; again = retry.Wait(ctx, retry.Spread(time.Second)) {
		s.site.journal.failed(ctx, "client", fmt.Errorf("%s: %w", s.id, s.session(ctx)))
	}
}

func (s *sender) connect(ctx context.Context) (conn net.Conn, err error) {
	s.connecting <- struct{}{}
	defer func() { <-s.connecting }()
	if s.id == edgeClient && s.site.edge != nil {
		conn, err = net.Dial("tcp", s.site.edge.MQTT)
	} else {
		conn, err = s.site.dial(ctx, s.site.pick().MQTT, s.id)
	}
	if err != nil {
		return nil, err
	}
	defer time.AfterFunc(time.Minute, func() { conn.Close() }).Stop()
	if _, err = mqtt.V311.Request(conn, mqtt.V311.Connect(mqtt.Options{ClientID: s.id, Clean: true}), mqtt.Connack); err != nil {
		conn.Close()
	}
	return conn, err
}

func (s *sender) session(ctx context.Context) error {
	conn, err := s.connect(ctx)
	if err != nil {
		return err
	}
	s.connected.Add(1)
	defer s.connected.Add(-1)
	g, ctx := errgroup.WithContext(ctx)
	context.AfterFunc(ctx, func() { conn.Close() })
	inFlight := make(chan struct{}, window)
	g.Go(func() error { return s.send(ctx, conn, inFlight) })
	g.Go(func() error { return s.receive(conn, inFlight) })
	return g.Wait()
}

func (s *sender) send(ctx context.Context, conn net.Conn, inFlight chan<- struct{}) error {
	select {
	case <-s.begun:
	case <-ctx.Done():
		return nil
	}
	out := bufio.NewWriter(conn)
	var payload []byte
	for n := s.acked.Load(); ; n++ {
		device, round := s.message(n)
		due := s.routine.Time(device, round)
		if time.Until(due) > 0 || len(inFlight) == window {
			if err := out.Flush(); err != nil || !retry.Wait(ctx, time.Until(due)) {
				return err
			}
		}
		if due.UnixMicro() >= s.end.Load() {
			return out.Flush()
		}
		select {
		case inFlight <- struct{}{}:
		case <-ctx.Done():
			return nil
		}
		payload = s.routine.AppendJSON(payload[:0], device, round)
		packet := mqtt.V311.AppendPublish(nil, uint16(1+n%window), "devices/"+s.routine.ID(device)+"/telemetry", payload, n < s.sent)
		if len(packet) > out.Available() { // receive also writes, so packets must stay whole
			out.Flush()
		}
		out.Write(packet) // the next Flush returns any error
		s.sent = max(s.sent, n+1)
	}
}

func appendReport(b []byte, topic string) []byte {
	return mqtt.V311.AppendPublish(b, otherID, topic, []byte(`{"status":"SUCCEEDED"}`), false)
}

func (s *sender) receive(conn net.Conn, inFlight <-chan struct{}) error {
	var reply []byte
	if s.direct {
		reply = mqtt.V311.Subscribe(otherID+1, "$aws/commands/things/"+s.id+"/executions/+/request/#")
	}
	for in, reporting := bufio.NewReaderSize(conn, 512), false; ; reply = nil {
		if !reporting && len(s.reports) > 0 {
			reply = appendReport(reply, s.reports[0])
			reporting = true
		}
		if reply != nil {
			if _, err := conn.Write(reply); err != nil {
				return err
			}
		}
		packet, err := mqtt.V311.Read(in)
		switch {
		case err != nil:
			return err
		case packet.Refusal != 0:
			return packet.Refusal
		case packet.Type == mqtt.Publish:
			err = s.execute(conn, &packet)
		case packet.Type == mqtt.Puback && packet.ID == otherID:
			s.reports = s.reports[1:]
			reporting = false
		case packet.Type == mqtt.Puback:
			err = s.settle(packet.ID, inFlight)
		}
		if err != nil {
			return err
		}
	}
}

func (s *sender) settle(id uint16, inFlight <-chan struct{}) error {
	n := s.acked.Load()
	if int64(id) != 1+n%window || len(inFlight) == 0 {
		return fmt.Errorf("PUBACK %d is out of order", id)
	}
	<-inFlight
	s.acked.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.latency.RecordValue(time.Since(s.routine.Time(s.message(n))).Milliseconds())
}

// execute remembers the IDs of commands, as docs/guides/commands.md asks of a device.
func (s *sender) execute(conn net.Conn, packet *mqtt.Packet) (err error) {
	if execution, _, isRequest := strings.Cut(packet.Topic, "/request"); isRequest {
		key := s.id + " " + path.Base(execution)
		s.mu.Lock()
		if s.executed[key] {
			s.site.journal.add(incident{time.Now(), "redelivery", key})
		}
		s.executed[key] = true
		s.mu.Unlock()
		s.reports = append(s.reports, execution+"/response/json")
	}
	if packet.ID != 0 {
		_, err = conn.Write(mqtt.AppendPuback(nil, packet.ID))
	}
	return err
}
