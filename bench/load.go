package bench

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"golang.org/x/sync/errgroup"
)

// Load is one run of publishers.
type Load struct {
	Addrs       []string      // MQTT addresses; connection i goes to Addrs[i % len]
	Connections int           // MQTT connections
	Window      int           // publishes in flight per connection, at most
	Duration    time.Duration // how long new publishes are sent
	Rate        float64       // offered publishes per second in total; 0 sends whenever the window allows
	Devices     int           // devices per connection, in turn (default 1: the connection's own)
	Readings    int           // messages per publish, as an array (default 1)
	Most        uint64        // publishes of a connection, after which it ends early; 0: no bound. Without Rate only
	Prefix      string        // of device ids (default "bench")
	Seed        uint64        // chooses the values of the readings
	Login       Login
	// Around, when set, is called when all have connected, with the function that publishes: what is
	// measured around that leaves connecting and disconnecting out.
	Around func(publish func()) error
	// Acked, when set, is called for every acknowledged publish with the device
	// and the sequence number in its message, from the connection's goroutine.
	Acked func(device string, seq uint64)
	// Latency, when set, is called likewise, with the time from the intended sending.
	Latency func(time.Duration)
	// Present makes messages bear the time they are to be sent at, instead of one
	// that follows from their sequence number (see Epoch). It needs a Rate, and one
	// message per publish.
	Present bool
	// At, when set, is the time that message seq bears, and that of the others: see
	// Epoch.
	At func(seq uint64) time.Time
	// Arrived, when set, is called for every acknowledged publish with its device and
	// its intended time, from the connection's goroutine.
	Arrived func(device string, at time.Time)
	// Sent, when set, is called with the device and the intended time of every
	// publish, from the connection's goroutine.
	Sent func(device string, at time.Time)
	// Source, when set, provides the IDs and messages of Connections * Devices devices, dated at their intended time.
	Source interface {
		ID(device int) string
		AppendMessage(b []byte, device int, at time.Time) []byte
	}
}

// Login is what a client says of itself in its CONNECT; the zero value is nothing.
type Login struct {
	Username, Password string
	TLS                *tls.Config // nil for plain TCP
}

// device is the id of device n of a connection.
func (l *Load) device(connection, n int) string {
	if l.Source != nil {
		return l.Source.ID(connection*l.Devices + n)
	}
	return l.Prefix + "-" + strconv.Itoa(connection) + "-" + strconv.Itoa(n)
}

func (l *Load) defaults() {
	if l.Around == nil {
		l.Around = func(publish func()) error { publish(); return nil }
	}
	l.Devices, l.Readings = max(l.Devices, 1), max(l.Readings, 1)
	if l.Prefix == "" {
		l.Prefix = "bench"
	}
	if l.At == nil {
		l.At = func(seq uint64) time.Time { return Epoch.Add(time.Duration(seq) * time.Millisecond) }
	}
}

// Result of a run.
type Result struct {
	Published uint64
	Acked     uint64 // acknowledged with success
	Elapsed   time.Duration
	Latency   *hdrhistogram.Histogram // microseconds, from the intended sending to the ack

	AckedByConnection []uint64

	load Load
}

// Rate is acknowledged publishes per second.
func (r *Result) Rate() float64 { return float64(r.Acked) / r.Elapsed.Seconds() }

// LatencyMaxMicros is the end of the histogram: a minute.
const LatencyMaxMicros = 60_000_000

// DrainMax bounds the wait for the last acks.
const DrainMax = 15 * time.Second

// Run publishes until Duration is over and the last acks are in, or ctx ends.
func Run(ctx context.Context, l Load) (*Result, error) {
	l.defaults()
	if len(l.Addrs) == 0 || l.Connections < 1 || l.Window < 1 || l.Window > 65535 {
		return nil, errors.New("a load needs addresses, connections and a window of 1 to 65535")
	}
	conns := make([]*Publisher, l.Connections)
	defer func() {
		for _, c := range conns {
			if c != nil {
				c.Stop()
			}
		}
	}()
	var dialing errgroup.Group
	dialing.SetLimit(1 + len(conns)/100)
	for i := range conns {
		dialing.Go(func() (err error) {
			conns[i], err = l.Login.dial(ctx, l.Addrs[i%len(l.Addrs)], fmt.Sprintf("%s-%d", l.Prefix, i))
			return err
		})
	}
	if err := dialing.Wait(); err != nil {
		return nil, err
	}
	digits := 3
	if len(conns) > 500 {
		digits = 2 // 20 KB for each histogram instead of 140
	}
	runners := make([]runner, len(conns))
	for i, c := range conns {
		runners[i] = runner{load: &l, conn: c, index: i, hist: hdrhistogram.New(1, LatencyMaxMicros, digits)}
	}
	res := &Result{Latency: hdrhistogram.New(1, LatencyMaxMicros, 3), load: l}
	errs := make([]error, len(conns))
	err := l.Around(func() {
		ctx, cancel := context.WithTimeout(ctx, l.Duration+DrainMax)
		defer cancel()
		var wg sync.WaitGroup
		start := time.Now()
		for i := range runners {
			runners[i].start = start
			wg.Go(func() { errs[i] = runners[i].run(ctx) })
		}
		wg.Wait()
		if res.Elapsed = time.Since(start); res.Elapsed > l.Duration {
			res.Elapsed = max(l.Duration, lastAck(conns, start))
		}
	})
	for i := range runners {
		r := &runners[i]
		res.Published += r.published
		res.Acked += r.acked
		res.AckedByConnection = append(res.AckedByConnection, r.acked)
		res.Latency.Merge(r.hist)
	}
	return res, errors.Join(append(errs, err)...)
}

func lastAck(conns []*Publisher, start time.Time) time.Duration {
	var last time.Time
	for _, c := range conns {
		if c.lastAck.After(last) {
			last = c.lastAck
		}
	}
	return last.Sub(start)
}
