package scenarios

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/report"
)

// Overload is more telemetry than a cluster takes, and subscribers to it. It runs in a
// process of its own: what is measured beside it must wait for the nodes, not for the
// clients of the overload.
type Overload struct {
	Addrs       []string      `kong:"-"` // of MQTT; the subscribers are at the last one
	Connections int           `default:"60" help:"Total number of connections publishing telemetry as fast as it is acknowledged."`
	Window      int           `default:"200" help:"Publishes in flight per connection."`
	Subscribers int           `default:"4" help:"Number of subscribers to all telemetry, on the last node."`
	Slow        int           `default:"200000" help:"Read rate of each subscriber in bytes per second; 0 for no limit."`
	Duration    time.Duration `default:"20s" help:"How long to run."`
}

// Overloaded is what became of it.
type Overloaded struct {
	Rate        float64    `json:"acknowledged_per_second"`
	Latency     bench.Gaps `json:"acknowledged"` // in ms
	Subscribers int        `json:"subscribers"`
	Cut         int        `json:"cut"` // how often the broker cut a subscriber off that did not keep up

	Checks report.Checks `json:"-"`
}

// Report is the result for people.
func (o *Overloaded) Report() *report.Report {
	r := &report.Report{Title: "Overload", Summary: "A running cluster was sent messages as fast as it acknowledged them.", Checks: o.Checks}
	r.Figure(report.Number(o.Rate), "messages per second")
	r.Figure(bench.FormatMillis(o.Latency.P99), "p99 acknowledgement latency")
	r.Figure(report.Count(o.Cut), fmt.Sprintf("slow-consumer disconnects among %d subscribers", o.Subscribers))
	return r
}

// RunOverload publishes readings of that seed, and subscribes.
func RunOverload(ctx context.Context, o Overload, seed uint64) (*Overloaded, error) {
	slow := readers{members: map[*member]bool{}}
	defer slow.end()
	for i := range o.Subscribers {
		if err := slow.add(ctx, o.Addrs[len(o.Addrs)-1], "reader-"+strconv.Itoa(i), o.Slow); err != nil {
			return nil, err
		}
	}
	res, err := bench.Run(ctx, bench.Load{Addrs: o.Addrs, Connections: o.Connections, Window: o.Window, Duration: o.Duration, Prefix: "bulk", Seed: seed})
	if err != nil {
		return nil, err
	}
	l := bench.Gaps{Count: int(res.Acked), P50: bench.Quantile(res.Latency, 50), P90: bench.Quantile(res.Latency, 90), P99: bench.Quantile(res.Latency, 99), Max: bench.Quantile(res.Latency, 100)}
	return &Overloaded{Rate: res.Rate(), Latency: l, Subscribers: o.Subscribers, Cut: slow.end(), Checks: report.Checks{bench.Tally{Sent: res.Published, Acked: res.Acked}.Answered()}}, nil
}

// overload is the process.
func overload(ctx context.Context, o Overload, seed uint64) (out Overloaded, err error) {
	self, err := os.Executable()
	if err != nil {
		return out, fmt.Errorf("find this executable: %w", err)
	}
	cmd := exec.CommandContext(ctx, self, "overload", "--addr", strings.Join(o.Addrs, ","), "--connections", strconv.Itoa(o.Connections),
		"--window", strconv.Itoa(o.Window), "--subscribers", strconv.Itoa(o.Subscribers), "--slow", strconv.Itoa(o.Slow), "--duration", o.Duration.String(), "--seed", fmt.Sprint(seed))
	cmd.Stderr = os.Stderr
	b, err := cmd.Output()
	if err != nil {
		return out, fmt.Errorf("overload of %d connections: %w", o.Connections, err)
	}
	return out, json.Unmarshal(b, &out)
}

// readers subscribe to all telemetry, again and again when they are cut off.
type readers struct {
	done sync.WaitGroup

	mu      sync.Mutex
	members map[*member]bool // that are connected
	ending  bool
	cut     int
}

// add begins with a reader of so many bytes per second; with 0 it reads as fast as it can.
func (s *readers) add(ctx context.Context, addr, id string, bytes int) error {
	m := &member{id: id, source: byte(source)}
	if err := s.open(ctx, m, addr); err != nil {
		return err
	}
	s.done.Go(func() {
		for {
			s.read(m, bytes)
			if s.closed(m) {
				return
			}
			for s.open(ctx, m, addr) != nil && ctx.Err() == nil && !s.closed(m) {
				time.Sleep(100 * time.Millisecond)
			}
		}
	})
	return nil
}

func (s *readers) open(ctx context.Context, m *member, addr string) error {
	if _, err := m.connect(ctx, addr); err != nil {
		return err
	}
	if err := m.subscribeTo("devices/+/telemetry"); err != nil {
		return errors.Join(err, m.nc.Close())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ending {
		return errors.Join(net.ErrClosed, m.nc.Close())
	}
	s.members[m] = true
	return nil
}

// read takes messages until the connection ends.
func (s *readers) read(m *member, bytes int) {
	r := bufio.NewReader(m.nc)
	for began, read := time.Now(), 0; ; {
		body, id, err := readPublish(r)
		if err == nil && id > 0 {
			_, err = m.nc.Write([]byte{0x40, 2, byte(id >> 8), byte(id)})
		}
		if err != nil {
			return
		}
		read += len(body)
		if bytes > 0 {
			time.Sleep(time.Until(began.Add(time.Duration(read) * time.Second / time.Duration(bytes))))
		}
	}
}

// closed notes that a reader is not connected any more, and reports whether it shall not be.
func (s *readers) closed(m *member) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.ending && s.members[m] {
		s.cut++
	}
	delete(s.members, m)
	return s.ending
}

// end closes all and reports how often the broker had cut one off.
func (s *readers) end() int {
	s.mu.Lock()
	s.ending = true
	for m := range s.members {
		_ = m.nc.Close() // what was on its way is of no use
	}
	s.mu.Unlock()
	s.done.Wait()
	return s.cut
}
