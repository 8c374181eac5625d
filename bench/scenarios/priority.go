package scenarios

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/mqtt"
	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// PriorityConfig of the scenario of commands under overload.
type PriorityConfig struct {
	Overload         // what is going on beside the commands; its addresses are chosen here
	Rate     float64 `default:"50" help:"Commands per second, and bulk messages per second."`
	bench.Setup
	Target string `kong:"-"` // mqtt.commit_target of the nodes; "" is their default
}

// Priority compares commands with bulk messages that are published beside them: through
// one node, at QoS 1, for a device that is connected to another one.
type Priority struct {
	Telemetry  Overloaded    `json:"telemetry"` // beside the loaded round
	Idle       PriorityRound `json:"idle"`      // without telemetry
	Loaded     PriorityRound `json:"loaded"`
	Target     string        `json:"commit_target,omitempty"`
	CPU        float64       `json:"cpu_us_per_message"` // of all nodes together, for the telemetry and all else in the loaded round
	Block      float64       `json:"messages_per_block"`
	LoadBefore float64       `json:"load_average_before"`
	LoadAfter  float64       `json:"load_average_after"`

	Checks report.Checks `json:"-"`
}

// PriorityRound is what commands and bulk messages took, in ms.
type PriorityRound struct {
	Commands PriorityClass `json:"commands"`
	Bulk     PriorityClass `json:"bulk"`
}

// PriorityClass is one class of messages.
type PriorityClass struct {
	Sent      int        `json:"sent"`
	Ack       bench.Gaps `json:"acknowledged"` // from its intended sending to its PUBACK
	Delivered bench.Gaps `json:"delivered"`    // to its receipt by the device
	Lost      int        `json:"lost"`         // acknowledged, and not received within a minute
}

const (
	priorityDevice = "valve"
	priorityIdle   = 5 * time.Second
	priorityWarm   = 3 * time.Second
	priorityDrain  = time.Minute // for what waits in the end
	priorityBulk   = "fleet/" + priorityDevice + "/report"
	priorityOrder  = "devices/" + priorityDevice + "/commands"
)

// RunPriority loads a fresh cluster beyond what it takes and publishes commands and bulk
// messages in turn.
func RunPriority(ctx context.Context, cfg PriorityConfig) (out *Priority, err error) {
	var environ []string
	if cfg.Target != "" {
		environ = append(environ, "SLUICE_MQTT_COMMIT_TARGET="+cfg.Target)
	}
	c, stop, err := cfg.Cluster(ctx, environ...)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	out = &Priority{Target: cfg.Target, LoadBefore: bench.LoadAverage()}
	fmt.Fprintf(cfg.Progress, "commands and bulk messages on an idle cluster for %v ...\n", priorityIdle)
	if out.Idle, err = priorityRound(ctx, &cfg, c, priorityIdle); err != nil {
		return nil, err
	}
	fmt.Fprintf(cfg.Progress, "with telemetry from %d connections for %v ...\n", cfg.Connections, cfg.Duration)
	over := cfg.Overload
	over.Duration += 2 * priorityWarm
	for _, n := range c.Nodes() {
		over.Addrs = append(over.Addrs, n.MQTT)
	}
	before, err := bench.Observe(ctx, c)
	if err != nil {
		return nil, err
	}
	loaded := make(chan error, 1)
	go func() {
		var err error
		out.Telemetry, err = overload(ctx, over, cfg.Seed)
		loaded <- err
	}()
	time.Sleep(priorityWarm)
	out.Loaded, err = priorityRound(ctx, &cfg, c, cfg.Duration)
	if err = errors.Join(err, <-loaded); err != nil {
		return nil, err
	}
	out.LoadAfter = bench.LoadAverage()
	after, err := bench.Observe(ctx, c)
	if n := float64(out.Telemetry.Latency.Count); n > 0 {
		out.CPU = (after.CPU - before.CPU).Seconds() * 1e6 / n
		out.Block = n / max(1, after.Blocks-before.Blocks)
	}
	acked := uint64(out.Telemetry.Latency.Count) // the overload fails unless that is all it sent
	lost, sent := out.Idle.Commands.Lost+out.Loaded.Commands.Lost, out.Idle.Commands.Sent+out.Loaded.Commands.Sent
	out.Checks = report.Checks{
		{Name: "Every acknowledged command reaches its device", Passed: lost == 0, Detail: fmt.Sprintf("%d sent, %d lost", sent, lost)},
		bench.Tally{Sent: acked, Acked: acked}.Ledger(ctx, c),
	}
	return out, err
}

// Priorities are runs with several targets, in turn.
type Priorities []*Priority

// ComparePriority runs the scenario with each of the commit targets in turn, several
// times over, so that all of them have the machine as it is.
func ComparePriority(ctx context.Context, cfg PriorityConfig, targets []string, rounds int) (out Priorities, err error) {
	for range rounds {
		for _, target := range targets {
			cfg.Target = target
			o, err := RunPriority(ctx, cfg)
			if err != nil {
				return out, err
			}
			out = append(out, o)
		}
	}
	return out, nil
}

// priorityRound publishes through the first node for the device at the last one.
func priorityRound(ctx context.Context, cfg *PriorityConfig, c *devcluster.Cluster, length time.Duration) (r PriorityRound, err error) {
	d := &listener{orders: map[string]time.Time{}, some: make(chan struct{}, 1)}
	m := &member{id: priorityDevice, durable: true, source: byte(source)}
	if _, err := m.connect(ctx, c.Nodes()[bench.ClusterNodes-1].MQTT); err != nil {
		return r, err
	}
	defer m.leave()
	for _, f := range []string{priorityOrder, priorityBulk} {
		if err := m.subscribeTo(f); err != nil {
			return r, err
		}
	}
	go d.listen(m.nc)
	classes := []*PriorityClass{&r.Commands, &r.Bulk}
	errs := make([]error, len(classes))
	var wg sync.WaitGroup
	for i, topic := range []string{priorityOrder, priorityBulk} {
		wg.Go(func() {
			errs[i] = orders(ctx, c.Nodes()[0].MQTT, topic, time.Duration(float64(time.Second)/cfg.Rate), length, d, classes[i])
		})
	}
	wg.Wait()
	return r, errors.Join(errs...)
}

// orders publishes at a steady rate whatever the acknowledgements do, and waits until
// what was acknowledged has arrived.
func orders(ctx context.Context, addr, topic string, every, length time.Duration, d *listener, out *PriorityClass) error {
	p, err := bench.Dial(ctx, addr, "sender-of-"+strings.ReplaceAll(topic, "/", "-"))
	if err != nil {
		return err
	}
	defer p.Stop()
	stop := context.AfterFunc(ctx, p.Stop)
	defer stop()
	var at []time.Time // intended
	sent := make(chan time.Time, int(length/every)+2)
	var acks []time.Duration
	done := make(chan error, 1)
	go func() {
		for t := range sent {
			if _, err := p.ReadAck(); err != nil {
				done <- fmt.Errorf("acknowledgement of a publish on %s: %w", topic, err)
				return
			}
			acks = append(acks, time.Since(t))
		}
		done <- nil
	}()
	begin := time.Now()
	for next := begin; next.Before(begin.Add(length)) && ctx.Err() == nil; next = next.Add(every) {
		time.Sleep(time.Until(next))
		if _, err := p.Write(appendOrder(nil, topic, uint16(len(at)%60_000)+1, orderText(topic, len(at)))); err != nil {
			return err
		}
		at = append(at, next)
		sent <- next
	}
	close(sent)
	if err := p.SetReadDeadline(time.Now().Add(priorityDrain)); err != nil {
		return err
	}
	if err := <-done; err != nil {
		return err
	}
	out.Sent, out.Ack = len(at), bench.GapsOf(acks)
	var took []time.Duration
	for i, t := range at {
		if got, ok := d.await(ctx, orderText(topic, i)); ok {
			took = append(took, got.Sub(t))
		} else {
			out.Lost++
		}
	}
	out.Delivered = bench.GapsOf(took)
	return ctx.Err()
}

func orderText(topic string, seq int) string { return topic + " " + strconv.Itoa(seq) }

func appendOrder(b []byte, topic string, id uint16, text string) []byte {
	return mqtt.V311.AppendPublish(b, id, topic, []byte(text), false)
}

// listener is the device: it notes when it was given what.
type listener struct {
	some chan struct{}

	mu     sync.Mutex
	orders map[string]time.Time
	over   bool
}

// listen reads until the connection ends, and acknowledges.
func (l *listener) listen(nc net.Conn) {
	r := bufio.NewReader(nc)
	for {
		body, id, err := readPublish(r)
		if err == nil && id > 0 {
			_, err = nc.Write(mqtt.AppendPuback(nil, id))
		}
		l.mu.Lock()
		if err == nil {
			if _, again := l.orders[body]; !again {
				l.orders[body] = time.Now()
			}
		}
		l.over = err != nil
		l.mu.Unlock()
		select {
		case l.some <- struct{}{}:
		default:
		}
		if err != nil {
			return
		}
	}
}

// await is when a message came; false when it does not come any more.
func (l *listener) await(ctx context.Context, text string) (time.Time, bool) {
	for end := time.Now().Add(priorityDrain); ; {
		l.mu.Lock()
		at, ok := l.orders[text]
		over := l.over
		l.mu.Unlock()
		if ok || over || time.Now().After(end) || ctx.Err() != nil {
			return at, ok
		}
		select {
		case <-l.some:
		case <-time.After(50 * time.Millisecond): // another waits, too
		case <-ctx.Done():
		}
	}
}

// readPublish reads packets up to the next PUBLISH to an MQTT 5 client.
func readPublish(r *bufio.Reader) (payload string, id uint16, err error) {
	for {
		if p, err := mqtt.V5.Read(r); err != nil || p.Type == mqtt.Publish {
			return p.Payload, p.ID, err
		}
	}
}
