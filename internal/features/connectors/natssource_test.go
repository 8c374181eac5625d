package connectors

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/testing/natstest"
)

// plant is a NATS server with the stream PLANT.
type plant struct {
	t      *testing.T
	server *natstest.Server
	js     jetstream.JetStream
	stream jetstream.Stream
	cfg    v1.ConnectorConfig
	// otherSink is the definition of a sink on another node, or "".
	otherSink string
}

func startPlant(t *testing.T, config string, stream jetstream.StreamConfig) *plant {
	p := &plant{t: t, server: natstest.Start(t, config)}
	p.js = p.server.JetStream()
	stream.Name, stream.Subjects = "PLANT", []string{"plant.>"}
	p.stream = try(p.js.CreateStream(t.Context(), stream)).must(t)
	p.cfg = v1.ConnectorConfig{Type: v1.ConnectorNATS, Servers: []string{p.server.Addr}, Stream: "PLANT"}
	return p
}

func (p *plant) send(subject string, count int, payload string) {
	for range count {
		try(p.js.Publish(p.t.Context(), subject, []byte(payload))).must(p.t)
	}
}

func padded(bytes int) string { return reading + strings.Repeat(" ", bytes-len(reading)) }

func TestNATSMessagesCrossASlowLinkOnce(t *testing.T) {
	t.Parallel()
	p, n := startPlant(t, "", jetstream.StreamConfig{}), startNode(t)
	p.send("plant.pump", 1, padded(3*windowBytesMin))
	p.send("plant.pump", 299, padded(1000))
	p.cfg.Servers = []string{p.server.Link(200_000, 0)}
	n.set(v1.ConnectorSource, p.cfg)
	n.awaitRecords(300)
	n.wantNoTrouble()
	if got := try(p.stream.Consumer(t.Context(), "sluice-test")).must(t).CachedInfo().Delivered.Consumer; got != 300 {
		t.Errorf("got %d deliveries of 300 messages", got)
	}
}

// While a source moves, its previous node can fetch a batch and stop without storing it.
func TestNATSSourceKeepsTheOrderIfAnotherNodeAbandonsABatch(t *testing.T) {
	t.Parallel()
	const abandoned, total = 300, 600 // several windows
	p, n := startPlant(t, "", jetstream.StreamConfig{}), startNode(t)
	p.send("plant.d0", 1, reading)
	n.mu.Lock() // the source cannot fetch again before the log answers
	unlock := sync.OnceFunc(n.mu.Unlock)
	defer unlock()
	n.set(v1.ConnectorSource, p.cfg)
	n.await("the message is fetched", func(s v1.ConnectorStatus) bool { return s.Lag != nil && *s.Lag == 1 })
	for i := 1; i < total; i++ {
		p.send(fmt.Sprint("plant.d", i), 1, padded(1000))
	}
	consumer := try(p.stream.Consumer(t.Context(), "sluice-test")).must(t)
	for range try(consumer.Fetch(abandoned)).must(t).Messages() {
		continue
	}
	unlock()

	seen := map[string]bool{}
	n.await("all messages are stored", func(v1.ConnectorStatus) bool {
		for _, m := range n.stored() {
			if want := fmt.Sprint("d", len(seen)); !seen[m.Device] && m.Device != want {
				t.Fatalf("%s is stored before %s", m.Device, want)
			}
			seen[m.Device] = true
		}
		return len(seen) == total
	})
	n.wantNoTrouble()
}

func TestNATSSourceReportsMessagesRemovedWhileItWasStopped(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stream         jetstream.StreamConfig
		filter         string
		deleted, purge bool
		want           string
	}{
		"stream limit":      {stream: jetstream.StreamConfig{MaxMsgs: 10}, want: "messages 2 to 41"},
		"source deleted":    {stream: jetstream.StreamConfig{MaxMsgs: 10}, deleted: true, want: "messages 2 to 41"},
		"subject filter":    {stream: jetstream.StreamConfig{MaxMsgs: 10}, filter: "plant.*", want: "may be lost"},
		"limit per subject": {stream: jetstream.StreamConfig{MaxMsgsPerSubject: 10}, want: "messages 2 to 41"},
		"purge":             {purge: true, want: "messages 2 to 51"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, n := startPlant(t, "", c.stream), startNode(t)
			p.cfg.Subject = c.filter
			p.send("plant.fan", 1, reading)
			n.set(v1.ConnectorSource, p.cfg)
			n.awaitRecords(1)
			n.disown()
			p.send("plant.pump", 50, reading)
			if c.purge {
				noError(t, p.stream.Purge(t.Context()))
			}
			if c.deleted {
				n = startNode(t)
				n.set(v1.ConnectorSource, p.cfg)
			}
			n.owns.Store(true)
			n.awaitAlarm(c.want)
		})
	}
}

func TestNATSSourceReportsMessagesRemovedWhileItRuns(t *testing.T) {
	t.Parallel()
	p, n := startPlant(t, "", jetstream.StreamConfig{MaxMsgs: 10}), startNode(t)
	p.send("plant.pump", 1, reading)
	n.mu.Lock() // the log does not answer
	n.set(v1.ConnectorSource, p.cfg)
	n.await("the message is fetched", func(s v1.ConnectorStatus) bool { return s.Lag != nil && *s.Lag == 1 })
	p.send("plant.pump", 50, reading)
	n.mu.Unlock()
	n.awaitAlarm("messages 2 to 41")
	n.awaitRecords(11)
}

func TestNATSSourceReportsMessagesRemovedWhileItFails(t *testing.T) {
	t.Parallel()
	p, n := startPlant(t, "", jetstream.StreamConfig{}), startNode(t)
	p.send("plant.pump", 5, reading)
	n.full.Store(true)
	n.set(v1.ConnectorSource, p.cfg)
	n.awaitError("the disk is full")
	noError(t, p.stream.Purge(t.Context()))
	n.awaitAlarm("messages 1 to 5")
}

func TestNATSSourceIgnoresEarlierHolesAndOtherSubjects(t *testing.T) {
	t.Parallel()
	for _, filter := range []string{"", "plant.pump"} {
		p, n := startPlant(t, "", jetstream.StreamConfig{MaxMsgsPerSubject: 2}), startNode(t)
		p.send("plant.fan", 5, reading)
		p.send("plant.pump", 5, reading)
		p.cfg.Subject = filter
		n.set(v1.ConnectorSource, p.cfg)
		before := n.await("there is no lag", func(s v1.ConnectorStatus) bool { return s.Records > 0 && *s.Lag == 0 })
		p.send("plant.fan", 1, reading)
		p.send("plant.pump", 1, reading)
		n.awaitRecords(before.Records + 1)
		n.wantNoTrouble()
	}
}

func TestNATSSourceKeepsTheFilterAndLimitsOfAnExistingConsumer(t *testing.T) {
	t.Parallel()
	p, n := startPlant(t, fmt.Sprintf("jetstream {store_dir: %q, limits {max_ack_pending: 50}}", t.TempDir()), jetstream.StreamConfig{}), startNode(t)
	try(p.stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{
		Durable: "theirs", FilterSubject: "plant.pump", MaxDeliver: 3, AckWait: time.Minute,
		MaxRequestBatch: 5, MaxRequestMaxBytes: 2000, MaxRequestExpires: 50 * time.Millisecond,
	})).must(t)
	p.send("plant.fan", 1, reading)
	p.send("plant.pump", 20, reading)
	p.cfg.Group = "theirs"
	n.set(v1.ConnectorSource, p.cfg)
	s := n.awaitRecords(20)
	n.wantNoTrouble()
	if want := "changed consumer theirs: ack_wait from 1m0s to 5s, max_deliver from 3 to -1"; s.Notice != want || n.stored()[0].Device != "pump" {
		t.Errorf("got notice %q and device %s, want %q and pump", s.Notice, n.stored()[0].Device, want)
	}
	p.send("plant.pump", 1, padded(3000))
	n.awaitError("max_bytes")
}

func TestNATSSourceFailsOnAConsumerThatDeliversNoPayloads(t *testing.T) {
	t.Parallel()
	p, n := startPlant(t, "", jetstream.StreamConfig{}), startNode(t)
	for want, cfg := range map[string]jetstream.ConsumerConfig{
		"only headers": {Durable: "a", HeadersOnly: true},
		"is paused":    {Durable: "b", PauseUntil: new(time.Now().Add(time.Hour))},
	} {
		created := try(p.stream.CreateConsumer(t.Context(), cfg)).must(t).CachedInfo()
		if cfg.PauseUntil != nil && created.Config.PauseUntil == nil { // before NATS 2.11
			continue
		}
		p.cfg.Group = cfg.Durable
		n.set(v1.ConnectorSource, p.cfg)
		n.awaitError(want)
	}
}

func TestNATSDomainReachesALeafNodeThroughItsHub(t *testing.T) {
	t.Parallel()
	hub := natstest.Start(t, `leafnodes {host: 127.0.0.1, port: -1}`)
	leaf := startPlant(t, fmt.Sprintf("jetstream {store_dir: %q, domain: site}\nleafnodes {remotes: [{url: %q}]}", t.TempDir(), hub.LeafURL()), jetstream.StreamConfig{})
	cfg := leaf.cfg
	cfg.Servers, cfg.Domain = []string{hub.Addr}, "site"
	source, sink := startNode(t), startNode(t)
	source.set(v1.ConnectorSource, cfg)
	cfg.Subject = "plant"
	sink.feed.add("pump", 500)
	sink.set(v1.ConnectorSink, cfg)
	source.awaitRecords(500)
}
