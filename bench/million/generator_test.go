package million

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"net"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// uneven has a last gateway and a last batch that are not full.
var uneven = shape{seed: 7, devices: 103, direct: 3, gatewayDevices: 35, batch: 8, window: 4, interval: 10 * time.Second}

const testStart = 1_790_000_000_999_000

// published decodes publishes from..to of a connection with another parser than the cluster's, as rows by device.
func published(t *testing.T, c *schedule, from, to int64) map[string][]v1.Reading {
	t.Helper()
	rows := map[string][]v1.Reading{}
	var e encoder
	for n := from; n < to; n++ {
		e.body(c, testStart, n)
		text := string(e.payload)
		if !c.array {
			text = "[" + text + "]"
		}
		var messages []struct {
			Device    string `json:"device_id"`
			Timestamp time.Time
			Sensors   map[string]float64
		}
		if err := json.Unmarshal([]byte(text), &messages); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if want := c.messages(n+1) - c.messages(n); int64(len(messages)) != want {
			t.Fatalf("publish %d of %s has %d messages and counts as %d", n, c.client, len(messages), want)
		}
		for _, m := range messages {
			for name, v := range m.Sensors {
				rows[m.Device] = append(rows[m.Device], v1.Reading{Time: v1.Time(m.Timestamp.UnixMicro()), Sensor: name, Value: v1.Float(v)})
			}
		}
	}
	return rows
}

func TestEveryDeviceSendsWhatTheAuditExpectsOnceARound(t *testing.T) {
	const rounds = 5
	var a Audit
	ids := map[string]bool{}
	for device := range uneven.devices {
		c, id := uneven.schedule(uneven.connectionOf(device)), deviceID(uneven.seed, device)
		due := c.due(rounds*uneven.interval - 1)
		rows := published(t, &c, 0, due)[id]
		if !slices.IsSortedFunc(rows, func(a, b v1.Reading) int { return int(a.Time - b.Time) }) {
			t.Errorf("the clock of %s goes back: %v", id, rows)
		}
		a.compare(&c, testStart, device, due, rows)
		ids[id] = true
	}
	if want := (Audit{Devices: uneven.devices, Rows: int64(rounds * uneven.devices * len(sensors))}); !reflect.DeepEqual(a, want) || len(ids) != uneven.devices {
		t.Errorf("got %+v of %d ids, want %+v", a, len(ids), want)
	}
}

func TestAPublishIsDueAtItsTimeAndNotBefore(t *testing.T) {
	for i := range uneven.connections() {
		c := uneven.schedule(i)
		for n := range int64(20) {
			if before, then := c.due(c.at(n)-1), c.due(c.at(n)); before != n || then != n+1 {
				t.Fatalf("%s: %d are due just before publish %d and %d with it", c.client, before, n, then)
			}
		}
	}
}

func TestTheSeedDecidesValuesAndSample(t *testing.T) {
	other := uneven
	other.seed++
	if measure(uneven.seed, 1, 1) == measure(other.seed, 1, 1) || slices.Equal(uneven.sample(20), other.sample(20)) {
		t.Error("another seed gives the same")
	}
	for _, n := range []int{1, 20, 102, 103, 1000} {
		got := uneven.sample(n)
		if distinct := slices.Compact(slices.Clone(got)); len(distinct) != min(n, uneven.devices) || !slices.IsSorted(got) || got[len(got)-1] >= uneven.devices {
			t.Errorf("a sample of %d: %v", n, got)
		}
	}
}

func TestTheReferenceHasTheSameRateAndPublishes(t *testing.T) {
	c := Config{Devices: 1_000_000, Interval: 10 * time.Second, Direct: -1, GatewayDevices: 1000, Batch: 100, ReferenceDevices: 1000}
	s := c.referenceShape()
	if s.devices != 1000 || s.rate() != c.shape().rate() || s.direct != 5 || s.batch != 100 || s.gateways() != 10 {
		t.Errorf("got %+v beside %+v", s, c.shape())
	}
}

// accept plays a broker up to the CONNACK, and returns a function that reads the next PUBLISH.
func accept(t *testing.T, l net.Listener) (net.Conn, func() (head byte, body []byte)) {
	t.Helper()
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	r := bufio.NewReader(conn)
	read := func() (byte, []byte) {
		head, err1 := r.ReadByte()
		size, err2 := binary.ReadUvarint(r)
		body := make([]byte, size)
		_, err3 := io.ReadFull(r, body)
		if err := errors.Join(err1, err2, err3); err != nil {
			t.Fatal(err)
		}
		return head, body
	}
	read()
	answer(t, conn, 0x20, 0)
	return conn, read
}

func answer(t *testing.T, conn net.Conn, kind, id byte) {
	t.Helper()
	if _, err := conn.Write([]byte{kind, 2, 0, id}); err != nil {
		t.Fatal(err)
	}
}

// oneGateway runs a fleet of one connection with a window of 2 against a listener.
func oneGateway(t *testing.T) (_ *fleet, _ net.Listener, ended func() error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f := newFleet(shape{devices: 10, gatewayDevices: 10, batch: 5, window: 2, interval: 10 * time.Millisecond}, []string{l.Addr().String()})
	ctx, fail := context.WithCancelCause(t.Context())
	var wg sync.WaitGroup
	t.Cleanup(func() { fail(nil); wg.Wait(); _ = l.Close() })
	f.connect(ctx, &wg, fail)
	f.begin()
	return f, l, func() error { wg.Wait(); return context.Cause(ctx) }
}

func TestWhatHasNoAcknowledgementIsSentAgainUnchanged(t *testing.T) {
	f, l, ended := oneGateway(t)
	conn, read := accept(t, l)
	read()
	_, second := read()
	answer(t, conn, 0x40, 1)
	_, third := read()
	f.drain()
	f.drop()
	conn, read = accept(t, l)
	for i, want := range [][]byte{second, third} {
		if head, got := read(); head != 0x3a || !slices.Equal(got, want) {
			t.Fatalf("got %x %s, want a duplicate of %s", head, got, want)
		}
		answer(t, conn, 0x40, byte(2+i))
	}
	err := ended()
	if c := f.count(); err != nil || c.sent != 15 || c.acked != 15 || f.resent.Load() != 10 || f.disconnects.Load() != 1 {
		t.Errorf("%+v, %d sent again, %d disconnects, %v: want 15 messages, 10 of them again, after 1", c, f.resent.Load(), f.disconnects.Load(), err)
	}
}

func TestAnAcknowledgementOutOfOrderEndsTheRun(t *testing.T) {
	f, l, ended := oneGateway(t)
	conn, read := accept(t, l)
	read()
	read()
	answer(t, conn, 0x40, 2)
	if err := ended(); !errors.Is(err, errProtocol) || f.count().acked != 0 {
		t.Errorf("got %v and %+v", err, f.count())
	}
}

func BenchmarkMessage(b *testing.B) {
	c := shape{devices: 1000, gatewayDevices: 1000, batch: 100, interval: 10 * time.Second}.schedule(0)
	var e encoder
	for n := int64(0); b.Loop(); n++ {
		e.body(&c, testStart, n)
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*c.batch), "ns/message")
}
