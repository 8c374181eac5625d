package queue

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/edgeclock"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/telemetry"
)

// counter numbers the messages in Nulls, which shows whether a replay is exact. The device "fault" raises an alert.
type counter struct{ n int }

func (c *counter) Process(_ int64, _ uint32, messages []edgeproto.Message, out edge.Output) {
	for _, m := range messages {
		c.n++
		m.Nulls = uint32(c.n)
		switch m.Device {
		case "monitored":
			m.Monitored = true
		case "panic":
			panic("test")
		case "fault":
			out.Alert(&edge.Alert{Alert: edgeproto.Alert{Anomaly: telemetry.Anomaly{Opened: m.Time}}, OpenedEpoch: m.Epoch, Local: &edge.Packet{}})
		}
		out.Message(&m)
	}
}

func (*counter) Due() int64 { return 0 }
func (c *counter) Snapshot(w io.Writer) error {
	_, err := io.WriteString(w, strconv.Itoa(c.n))
	return err
}
func (c *counter) Restore(snapshot []byte) (err error) {
	c.n, err = strconv.Atoi(string(snapshot))
	return err
}

// site is a queue on a simulated disk and clock, with the cluster's record of what it received.
type site struct {
	*Queue
	t         *testing.T
	cfg       Config
	fs        *vfs.Mem // nil is the machine's
	dir       string
	random    *rand.Rand
	clockless bool
	skew      atomic.Int64 // of the system clock, in microseconds
	stop      func()
	announced int

	mu    sync.Mutex
	next  int // value of the sensor "n"
	acked map[int]bool

	rows    map[int]edgeproto.Message
	order   []int // of arrival, including repeats; -1 is an event
	packets []*edge.Packet
}

func withSite(t *testing.T, test func(*testing.T, *site), options ...func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(26 * 365 * 24 * time.Hour)
		s := &site{
			t: t, cfg: Config{MaxSize: sizeMin, WhenFull: Block}, fs: vfs.NewMem(), dir: t.TempDir(), random: rand.New(rand.NewPCG(1, 1)),
			acked: map[int]bool{}, rows: map[int]edgeproto.Message{},
		}
		for _, option := range options {
			option(s)
		}
		s.boot()
		defer func() { s.stop() }()
		test(t, s)
	})
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) boot() {
	booted := time.Now()
	time.Sleep(20 * time.Second)
	sample := func() edgeclock.Sample {
		sample := edgeclock.Sample{Boot: booted.String(), Uptime: time.Since(booted).Microseconds(), Wall: time.Now().UnixMicro() + s.skew.Load()}
		if s.clockless {
			sample.Wall = sample.Uptime
		}
		return sample
	}
	ctx, cancel := context.WithCancel(s.t.Context())
	var fs vfs.FS
	if s.fs != nil {
		fs = s.fs
	}
	q, err := Open(ctx, slog.New(slog.DiscardHandler), s.cfg, Deps{
		Dir: s.dir, FS: fs, Clock: sample, NotBefore: time.Unix(1.7e9, 0), Processor: &counter{}, Announce: func(*edge.Packet) { s.announced++ },
	})
	s.must(err)
	result := make(chan error)
	go func() { result <- q.Run(ctx) }()
	s.Queue, s.stop = q, sync.OnceFunc(func() {
		cancel()
		if err := <-result; err != nil {
			s.t.Error(err)
		}
	})
	q.Configure(s.cfg, time.Second)
	s.must(q.ConfigureProcessor(ctx, func() error { return nil }))
}

// cutPower keeps only synced data and a random part of the rest. Call boot afterwards.
func (s *site) cutPower() {
	synctest.Wait()
	image := s.fs.CrashClone(s.random)
	snapshot, err := os.ReadFile(s.worker.snapshotPath())
	s.must(err)
	s.mu.Lock()
	acked := s.acked
	s.acked = map[int]bool{}
	s.mu.Unlock()
	s.stop()
	s.fs, s.acked = image, acked
	s.must(os.WriteFile(s.worker.snapshotPath(), snapshot, 0o600))
}

// publish sends an array of messages without timestamps, each with noise bytes that do not compress.
func (s *site) publish(device string, count, noise int) <-chan telemetry.Result {
	first, messages := s.next, make([]string, count)
	for i := range messages {
		var text []byte
		for range noise / 8 {
			text = strconv.AppendUint(text, s.random.Uint64(), 36)
		}
		messages[i] = fmt.Sprintf(`{"sensors":{"n":%d},"metadata":{"noise":"x%s"}}`, first+i, text)
	}
	s.next += count
	ctx, cancel := context.WithTimeout(s.t.Context(), 10*time.Second)
	defer cancel()
	result := make(chan telemetry.Result, 1)
	s.Publish(ctx, &telemetry.Publish{Device: device, Payload: []byte("[" + strings.Join(messages, ",") + "]")}, func(r telemetry.Result) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for i := range r.Applied {
			s.acked[first+i] = true
		}
		result <- r
	})
	return result
}

// deliver connects, and receives up to limit items, of which the last unsettled lose their acknowledgement.
func (s *site) deliver(limit, unsettled int) {
	synctest.Wait()
	s.must(s.ConfirmTime(time.Now(), 0))
	s.Connected()
	defer s.Disconnected()
	for ; limit > 0; limit-- {
		item, err := s.Next(true)
		if s.must(err); item == nil {
			return
		}
		if item.IsBatch() {
			s.must(item.Messages(new(edgeproto.Decoder), s.receive))
		} else {
			packet, err := item.Packet()
			s.must(err)
			s.packets, s.order = append(s.packets, packet), append(s.order, -1)
		}
		if limit > unsettled {
			s.Settle(item, nil)
		}
	}
}

func (s *site) receive(m *edgeproto.Message) {
	n := int(m.Readings[0].Value.Mantissa)
	if earlier, ok := s.rows[n]; ok && earlier.Time != m.Time {
		s.t.Fatalf("message %d was sent with the times %d and %d, so it is stored twice", n, earlier.Time, m.Time)
	}
	s.rows[n], s.order = *m, append(s.order, n)
}

// drain delivers everything, and returns the number of acknowledged messages that did not arrive.
func (s *site) drain() (missing uint64) {
	s.deliver(1e9, 0)
	time.Sleep(2 * housekeepingInterval)
	if status := s.status(); status.Backlog != 0 {
		s.t.Errorf("status after draining: %+v", status)
	}
	for n := range s.acked {
		if _, ok := s.rows[n]; !ok {
			missing++
		}
	}
	return missing
}

func (s *site) status() (status edgeproto.Status) {
	synctest.Wait()
	s.Report(&status)
	return status
}
