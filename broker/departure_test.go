package broker

import (
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/broker/pubsub"
	"github.com/sluice-iot/sluice/broker/restraint"
	"github.com/sluice-iot/sluice/internal/protocol/stamp"
	"github.com/sluice-iot/sluice/telemetry"
)

// startLimited starts a broker that lets the client "logger" send one message in 1,000 seconds.
func startLimited(t *testing.T, cfg Config, ingest Ingest) *Broker {
	t.Helper()
	cfg.Restraints = restraint.New()
	if err := cfg.Restraints.UseLimits(map[string]string{"it": `{"client":"logger","messages_per_second":0.001}`}); err != nil {
		t.Fatal(err)
	}
	return start(t, cfg, ingest)
}

func (c *client) sendBacklog(count int, qos byte) {
	var all []byte
	for i := range count {
		all = append(all, c.encode(pub{topic: topic1, payload: strconv.Itoa(i), qos: qos, id: uint16(i + 1)})...)
	}
	c.send(all)
}

func expectBacklog(t *testing.T, m *memory, count int) {
	t.Helper()
	eventually(t, "the backlog is stored", func() bool { return m.count() == count })
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, p := range m.received {
		if string(p.Payload) != strconv.Itoa(i) {
			t.Fatalf("message %d is %s", i, p.Payload)
		}
	}
}

func TestALimitedClientGetsAnswersToItsPings(t *testing.T) {
	t.Parallel()
	m := newMemory()
	m.auto = applied
	c, _ := dial(t, startLimited(t, Config{}, m), 4, "logger", connectOptions{})
	c.sendBacklog(5000, 0)
	c.ping()
	if n := m.count(); n > 2 {
		t.Errorf("%d messages have passed the limit", n)
	}
}

func TestALimitedClientThatHasGoneEndsAndLosesNothing(t *testing.T) {
	t.Parallel()
	m := newMemory()
	m.auto = applied
	b := startLimited(t, Config{WaitBytesTotal: 128 << 10}, m)
	c, _ := dial(t, b, 4, "logger", connectOptions{})
	c.sendBacklog(1000, 0)
	_ = c.Close()
	expectBacklog(t, m, 1000)
	eventually(t, "the connection ends", func() bool { return b.connected.Load() == 0 })
}

func TestTheBacklogOfAReplacedConnectionIsRead(t *testing.T) {
	t.Parallel()
	m := newMemory()
	m.auto = applied
	b := startLimited(t, Config{WaitBytesTotal: 128 << 10}, m)
	b.cfg.Fencing = b.cluster.(Fencing)
	old, _ := dial(t, b, 5, "logger", connectOptions{})
	old.sendBacklog(1000, 0)
	eventually(t, "the reader waits", func() bool { return b.waitBytes.Load() > b.cfg.WaitBytesMax })
	dial(t, b, 5, "logger", connectOptions{})
	expectBacklog(t, m, 1000)
	old.closed(packets.ErrSessionTakenOver.Code)
}

func TestAClosedConnectionDoesNotWaitForRoomInTheLog(t *testing.T) {
	t.Parallel()
	m := newMemory()
	m.auto = func(_ telemetry.Publish, done func(telemetry.Result)) {
		done(telemetry.Result{Refused: 1, Refusal: telemetry.RefusalQuota, Reason: "full"})
	}
	b := start(t, Config{WaitBytesTotal: 128 << 10, Full: func() bool { return true }}, m)
	c, _ := dial(t, b, 4, "gateway", connectOptions{})
	for id := range uint16(20) {
		c.publish(pub{topic: topic1, payload: strings.Repeat(" ", 4000), qos: 1, id: id + 1})
	}
	_ = c.Close()
	eventually(t, "the connection ends", func() bool { return b.connected.Load() == 0 })
}

func TestWaitingKeepsTheTimesOfMessagesWithoutATimestamp(t *testing.T) {
	t.Parallel()
	var stamper stamp.Stamper
	var times [30]atomic.Int64
	m := newMemory()
	m.auto = func(p telemetry.Publish, done func(telemetry.Result)) {
		messages := []telemetry.Message{{NoTime: true, Received: p.Received}}
		stamper.Stamp(&p, messages)
		i, _ := strconv.Atoi(string(p.Payload))
		times[i].Store(messages[0].Time)
		applied(p, done)
	}
	b := startLimited(t, Config{ReserveTime: stamper.Reserve}, m)
	c, _ := dial(t, b, 4, "logger", connectOptions{})
	c.sendBacklog(len(times), 0)
	c.ping()
	other := stamper.Reserve(stamper.Reserve(times[0].Load()) + 2_000_000) // of a later message of another device
	_ = c.Close()
	eventually(t, "the backlog is stored", func() bool { return times[len(times)-1].Load() != 0 })
	var got []int64
	for i := range times {
		got = append(got, times[i].Load())
	}
	if !slices.IsSorted(got) || len(slices.Compact(slices.Clone(got))) != len(got) || got[len(got)-1] >= other {
		t.Errorf("times %v, want ascending ones before %d", got, other)
	}
}

func TestACrashSparesADeviceThatHearsOnlyItsOwnTelemetry(t *testing.T) {
	t.Parallel()
	m := newMemory()
	m.auto = applied
	b := start(t, Config{}, m)
	connect := func(id, filter string) *client {
		c, _ := dial(t, b, 5, id, connectOptions{})
		c.publish(pub{topic: "devices/" + id + "/telemetry", payload: "{}", qos: 1, id: 1})
		c.expect(packets.Puback, 1)
		c.subscribe(filter, 1)
		return c
	}
	device := connect("pump", "devices/pump/#")
	closed := []*client{connect("neighbor", "devices/pump/#"), connect("backend", "devices/+/telemetry")}
	b.Missed(pubsub.Missed{Telemetry: true})
	for _, c := range closed {
		c.closed(codeMissed.Code)
	}
	device.ping()
}

// startUnread returns a limited client of which the broker reads nothing more.
func startUnread(t *testing.T, options connectOptions) (*Broker, *client) {
	t.Helper()
	m := newMemory()
	m.auto = applied
	b := startLimited(t, Config{WaitBytesMax: 1 << 10, WaitBytesTotal: 1 << 10}, m)
	c, _ := dial(t, b, 4, "logger", options)
	c.sendBacklog(100, 0)
	eventually(t, "the reader waits", func() bool { return b.waitBytes.Load() > 1<<10 })
	return b, c
}

func TestPingsBehindAnUnreadBacklogAreAnswered(t *testing.T) {
	t.Parallel()
	_, c := startUnread(t, connectOptions{keepAlive: 1})
	for range 4 {
		c.ping()
	}
}

func TestAnUnreadBacklogThatIsDroppedIsReported(t *testing.T) {
	t.Parallel()
	b, _ := startUnread(t, connectOptions{})
	s := b.sessions.get("logger")
	s.mu.Lock()
	c := s.conn
	s.mu.Unlock()
	c.fail(packets.ErrAdministrativeAction)
	eventually(t, "the loss is reported", func() bool { return b.Unread().Client == "logger" })
}
