package faults

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/bench/mqtt"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// Hostile clients of one node, beside honest ones: connections that never say
// who they are, packets that promise 256 MiB, a client that subscribes to
// everything, and bytes that are no MQTT. What they may cost is bounded.

const (
	abuseLong     = 12 * time.Second
	abuseMost     = 90 * time.Second // on a machine too busy to make so many connections
	abuseBaseline = 6 * time.Second
	halfOpens     = 2000
	// halfOpenStep is how many connections are made in a row: the flood must not be
	// one of the machine that makes it.
	halfOpenStep   = 100
	halfOpenAgain  = 40 // once there were as many as wanted
	floodPause     = 200 * time.Millisecond
	hugeHeaders    = 8
	hugeBytes      = 256<<20 - 1
	subscriptions  = 1200
	perSubscribe   = 100  // filters in one packet
	subscribedMost = 1000 // of one client; the default would take minutes to reach
	// abuseMemoryMax is what a node may take in all while it is abused: a broker
	// that believes what headers promise takes 2 GiB.
	abuseMemoryMax = 512 << 20
	// honestFloor keeps a baseline of an idle machine from making noise a failure:
	// the abuse is made on the machine that serves.
	honestFloor = 100 * time.Millisecond
	honestTimes = 2
	abuseDial   = 5 * time.Second
	// abuseCut is the time by which a connection that has sent garbage must be closed. An incomplete CONNECT has 45 s.
	abuseCut     = 70 * time.Second
	garbagePause = 20 * time.Millisecond
)

var fewSubscriptions = []string{fmt.Sprintf("SLUICE_MQTT_SESSIONS_SUBSCRIPTIONS_MAX=%d", subscribedMost)}

// abuser is one campaign of hostile clients against one node.
type abuser struct {
	addr    string
	done    sync.WaitGroup
	opened  atomic.Int64 // connections
	granted atomic.Int64 // subscriptions
	refused atomic.Int64
	cut     atomic.Int64 // connections that the broker has ended

	mu  sync.Mutex
	err error // what the broker should not have done
}

func abuse(ctx context.Context, r *Run) error {
	victim, err := r.busiest(ctx)
	if err != nil {
		return err
	}
	n := r.Cluster.Nodes()[victim]
	retry.Wait(ctx, abuseBaseline) // more than what is known from before every fault
	before := r.fleet.probes.latency(time.Now().Add(-abuseBaseline), time.Now(), 0.99)
	r.strikes()
	began := time.Now()
	campaign, stop := context.WithTimeout(ctx, abuseMost)
	defer stop()
	a := &abuser{addr: n.MQTT}
	a.start(campaign)
	peak, err := a.peakMemory(campaign, n)
	stop()
	ended := time.Now()
	a.done.Wait()
	under := r.fleet.probes.latency(began, ended, 0.99)
	retry.Wait(ctx, abuseBaseline)
	before = max(before, r.fleet.probes.latency(time.Now().Add(-abuseBaseline), time.Now(), 0.99)) // the machine has other moods too
	r.note = fmt.Sprintf("p99 of honest clients %v, without %v; at most %d MiB; %d connections made, %d of them cut, %d of %d subscriptions granted",
		under.Round(time.Millisecond), before.Round(time.Millisecond), peak>>20, a.opened.Load(), a.cut.Load(), a.granted.Load(), a.granted.Load()+a.refused.Load())
	return errors.Join(err, a.verdict(peak), r.honest(before, under))
}

// instrumented reports whether this program was built with the race detector. Its nodes then are too, and take several times the memory.
func instrumented() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// verdict is what is wrong whatever the machine is like.
func (a *abuser) verdict(peak int64) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	errs := []error{a.err}
	if peak > abuseMemoryMax && !instrumented() {
		errs = append(errs, fmt.Errorf("the abused node took %d MiB, %d are allowed", peak>>20, abuseMemoryMax>>20))
	}
	if g, n := a.granted.Load(), a.granted.Load()+a.refused.Load(); g > subscribedMost || n < subscriptions {
		errs = append(errs, fmt.Errorf("%d of %d subscriptions were granted to one client, %d are allowed of %d", g, n, subscribedMost, subscriptions))
	}
	if a.opened.Load() < halfOpens {
		errs = append(errs, fmt.Errorf("only %d connections could be made, %d were wanted", a.opened.Load(), halfOpens))
	}
	return errors.Join(errs...)
}

// honest compares the latencies of honest clients; it depends on the machine, so
// that only a run for its figures judges it.
func (r *Run) honest(before, under time.Duration) error {
	if limit := honestTimes * max(before, honestFloor); r.cfg.JudgeTimes && under > limit {
		return fmt.Errorf("p99 of honest clients is %v under abuse, %v without: %v is allowed", under, before, limit)
	}
	return nil
}

func (a *abuser) start(ctx context.Context) {
	a.done.Go(func() { a.flood(ctx) })
	for i := range hugeHeaders {
		a.done.Go(func() { a.promise(ctx, i%2 == 0) })
	}
	a.done.Go(func() { a.subscribe(ctx) })
	a.done.Go(func() { a.garbage(ctx) })
}

func (a *abuser) blame(format string, args ...any) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.err == nil {
		a.err = fmt.Errorf(format, args...)
	}
}

func (a *abuser) dial(ctx context.Context) (net.Conn, error) {
	d := net.Dialer{Timeout: abuseDial}
	c, err := d.DialContext(ctx, "tcp", a.addr)
	if err == nil {
		a.opened.Add(1)
	}
	return c, err
}

// flood keeps connections open that say nothing, and makes new ones for those
// that the broker gives up.
func (a *abuser) flood(ctx context.Context) {
	var open atomic.Int64
	var readers sync.WaitGroup
	defer readers.Wait()
	for ; ctx.Err() == nil; retry.Wait(ctx, floodPause) {
		step := halfOpenStep
		if a.opened.Load() > halfOpens {
			step = halfOpenAgain
		}
		for range min(step, halfOpens-int(open.Load())) {
			c, err := a.dial(ctx)
			if err != nil {
				break // the node is busy with the others: that is the point
			}
			open.Add(1)
			readers.Go(func() {
				defer open.Add(-1)
				a.awaitEnd(ctx, c)
			})
		}
	}
}

// awaitEnd waits until the broker ends a connection, or the campaign does.
func (a *abuser) awaitEnd(ctx context.Context, c net.Conn) {
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	_, _ = io.Copy(io.Discard, c) // how it ends does not matter
	if ctx.Err() == nil {
		a.cut.Add(1)
	}
	_ = c.Close() // hostile clients lose nothing
}

// promise announces packets of 256 MiB, as the first one or behind a CONNECT.
func (a *abuser) promise(ctx context.Context, first bool) {
	for i := 0; ctx.Err() == nil; i++ {
		c, err := a.dial(ctx)
		if err == nil {
			header := binary.AppendUvarint([]byte{0x10}, hugeBytes)
			if !first {
				header = append(connectPacket(fmt.Sprintf("huge-%d-%p", i, c)), binary.AppendUvarint([]byte{0x32}, hugeBytes)...)
			}
			if _, err := c.Write(append(header, make([]byte, 4096)...)); err == nil {
				a.awaitEnd(ctx, c)
			}
			_ = c.Close() // hostile clients lose nothing
		}
		retry.Wait(ctx, 100*time.Millisecond)
	}
}

// subscribe asks for as many filters as one client can.
func (a *abuser) subscribe(ctx context.Context) {
	c, err := a.dial(ctx)
	if err != nil {
		return
	}
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	defer func() { _ = c.Close() }() // its session goes with it
	if _, err := c.Write(connectPacket("greedy")); err != nil {
		return
	}
	if _, err := io.ReadFull(c, make([]byte, 4)); err != nil {
		return
	}
	for i := 0; i < subscriptions/perSubscribe; i++ {
		if _, err := c.Write(subscribePacket(uint16(i+1), i*perSubscribe)); err != nil {
			break
		}
		codes, err := readSuback(c)
		if err != nil {
			if ctx.Err() == nil {
				a.blame("subscription %d of a greedy client: no answer: %w", i*perSubscribe, err)
			}
			break
		}
		for _, code := range codes {
			if code >= 0x80 {
				a.refused.Add(1)
			} else {
				a.granted.Add(1)
			}
		}
	}
	<-ctx.Done()
}

// garbage sends the corpus again and again; every connection must end.
func (a *abuser) garbage(ctx context.Context) {
	for i := 0; ctx.Err() == nil; i++ {
		bad := malformed[i%len(malformed)]
		c, err := a.dial(ctx)
		if err != nil {
			retry.Wait(ctx, 100*time.Millisecond)
			continue
		}
		b := bad.bytes
		if bad.connected {
			b = append(connectPacket(fmt.Sprintf("garbage-%d", i)), b...)
		}
		a.done.Go(func() { a.mustEnd(c, b) })
		retry.Wait(ctx, garbagePause)
	}
}

// mustEnd sends garbage; the broker has to end the connection, not we.
func (a *abuser) mustEnd(c net.Conn, garbage []byte) {
	defer func() { _ = c.Close() }() // hostile clients lose nothing
	err := c.SetDeadline(time.Now().Add(abuseCut))
	if err == nil {
		_, err = c.Write(garbage)
	}
	if err == nil {
		_, err = io.Copy(io.Discard, c)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		a.blame("a connection that has sent %q is still open after %v", garbage, abuseCut)
		return
	}
	a.cut.Add(1)
}

// complete reports whether all that was planned has been tried.
func (a *abuser) complete() bool {
	return a.opened.Load() >= halfOpens && a.granted.Load()+a.refused.Load() >= subscriptions
}

// peakMemory is the most that a node's process holds during the campaign.
func (a *abuser) peakMemory(ctx context.Context, n *devcluster.Node) (most int64, err error) {
	for end := time.Now().Add(abuseLong); ctx.Err() == nil && (time.Now().Before(end) || !a.complete()); retry.Wait(ctx, 100*time.Millisecond) {
		b, err := n.Memory()
		if err != nil {
			return most, fmt.Errorf("%s under abuse: %w", n.ID, err)
		}
		most = max(most, b)
	}
	return most, nil
}

// connectPacket is an honest CONNECT of MQTT 3.1.1 with a clean session.
func connectPacket(client string) []byte {
	return mqtt.V311.Connect(mqtt.Options{ClientID: client, Clean: true})
}

func subscribePacket(id uint16, from int) []byte {
	filters := make([]string, perSubscribe)
	for i := range filters {
		filters[i] = fmt.Sprintf("abuse/+/%d/#", from+i)
	}
	return mqtt.V311.Subscribe(id, filters...)
}

// readSuback reads the codes of the next SUBACK.
func readSuback(r io.Reader) ([]byte, error) {
	p, err := mqtt.V311.Read(r)
	if err == nil && p.Type != mqtt.Suback {
		err = fmt.Errorf("got packet type %d, want SUBACK", p.Type)
	}
	return p.Codes, err
}

// malformed is what no client may send: each ends its connection.
var malformed = []struct {
	connected bool // behind a CONNECT
	bytes     []byte
}{
	{false, []byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n")},
	{false, []byte{0x16, 3, 1, 0, 200, 1, 0, 0, 196}},                              // TLS
	{false, []byte{0, 0, 0, 0, 0, 0, 0, 0}},                                        // type 0
	{false, []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}},                            // length of five bytes
	{false, []byte{0x10, 0xff, 0xff, 0xff, 0xff, 0x7f}},                            // the same in a CONNECT
	{false, []byte{0x10, 0}},                                                       // empty CONNECT
	{false, []byte{0x10, 10, 0, 4, 'M', 'Q', 'T', 'X', 4, 2, 0, 0}},                // another protocol
	{false, []byte{0x10, 12, 0, 4, 'M', 'Q', 'T', 'T', 4, 3, 0, 0, 0, 0}},          // reserved flag
	{false, []byte{0x10, 14, 0, 4, 'M', 'Q', 'T', 'T', 4, 2, 0, 0, 0xff, 0xff, 1}}, // client id longer than the packet
	{false, []byte{0x30, 3, 0, 1, 'a'}},                                            // PUBLISH first
	{false, []byte{0x10, 13, 0, 4, 'M', 'Q', 'T', 'T', 5, 2, 0, 0, 0xff, 0xff, 1}}, // properties without an end
	{true, []byte{0x36, 4, 0, 1, 'a', 0, 1}},                                       // QoS 3
	{true, []byte{0x30, 2, 0, 0}},                                                  // empty topic
	{true, []byte{0x30, 4, 0, 9, 'a', 'b'}},                                        // topic longer than the packet
	{true, []byte{0x30, 5, 0, 3, 'a', '/', '#'}},                                   // wildcard
	{true, []byte{0x30, 4, 0, 2, 0xc3, 0x28}},                                      // no UTF-8
	{true, []byte{0x32, 5, 0, 1, 'a', 0, 0}},                                       // packet id 0
	{true, []byte{0x80, 6, 0, 1, 0, 1, 'a', 0}},                                    // SUBSCRIBE with wrong flags
	{true, []byte{0x82, 2, 0, 1}},                                                  // nothing subscribed
	{true, []byte{0x82, 6, 0, 1, 0, 1, 'a', 7}},                                    // QoS 7
	{true, []byte{0xa2, 2, 0, 1}},                                                  // nothing unsubscribed
	{true, []byte{0x60, 2, 0, 1}},                                                  // PUBREL with wrong flags
	{true, []byte{0xf0, 0}},                                                        // AUTH in 3.1.1
	{true, []byte{0x10, 13, 0, 4, 'M', 'Q', 'T', 'T', 4, 2, 0, 0, 0, 1, 'x'}},      // a second CONNECT
	{true, []byte{0x32, 0xff, 0xff, 0xff, 0xff, 0x7f}},                             // length of five bytes
}
