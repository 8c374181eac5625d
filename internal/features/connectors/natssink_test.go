package connectors

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/testing/natstest"
)

// startSink runs a sink whose feed has readings of one device.
func (p *plant) startSink(subject, device string, count int) *testNode {
	n, cfg := startNode(p.t), p.cfg
	cfg.Subject = subject
	n.docs.texts.Store("sinks/other", p.otherSink)
	n.feed.add(device, count)
	n.set(v1.ConnectorSink, cfg)
	return n
}

// wantReadings expects the values from 0 on a subject, once and in order.
func (p *plant) wantReadings(subject string, count int) {
	p.t.Helper()
	consumer := try(p.stream.CreateConsumer(p.t.Context(), jetstream.ConsumerConfig{
		FilterSubject: subject, AckPolicy: jetstream.AckNonePolicy, InactiveThreshold: time.Minute,
	})).must(p.t)
	if got := consumer.CachedInfo().NumPending; got != uint64(count) {
		p.t.Fatalf("%s has %d messages, want %d", subject, got, count)
	}
	next := 0
	for m := range try(consumer.Fetch(count)).must(p.t).Messages() {
		var r v1.FeedRecord
		err := json.Unmarshal(m.Data(), &r)
		if h := m.Headers(); err != nil || int(r.Value) != next || h.Get(idHeader) != r.ID || !strings.HasPrefix(h.Get(jetstream.MsgIDHeader), r.ID) {
			p.t.Fatalf("message %d on %s is %s with headers %v: %v", next, subject, m.Data(), h, err)
		}
		next++
	}
}

func TestNATSSinksOnOneStreamEachDeliverEveryReading(t *testing.T) {
	t.Parallel()
	p := startPlant(t, "", jetstream.StreamConfig{})
	p.cfg.Servers = []string{p.server.Link(1<<30, time.Millisecond)} // so that they overlap
	fans := p.startSink("plant.c", "fan", 500)                       // the others interrupt its chains
	p.otherSink = fmt.Sprintf(`{"type":"nats","servers":[%q],"stream":"PLANT","subject":"plant.x"}`, p.cfg.Servers[0])
	for _, n := range []*testNode{p.startSink("plant.a", "pump", 50), p.startSink("plant.b", "pump", 50), fans} {
		n.awaitRecords(50)
		n.wantNoTrouble()
	}
	p.otherSink = "" // as if the server had another name
	p.startSink("plant.d", "pump", 50).awaitRecords(50)
	for subject, count := range map[string]int{"plant.a.pump": 50, "plant.b.pump": 50, "plant.c.fan": 500, "plant.d.pump": 50} {
		p.wantReadings(subject, count)
	}
}

func TestNATSSinkRefillsAPurgedStreamAndCountsRepeats(t *testing.T) {
	t.Parallel()
	p := startPlant(t, "", jetstream.StreamConfig{})
	n := p.startSink("plant", "pump", 100)
	before := n.awaitRecords(100)
	for _, purge := range []bool{false, true, false, true} {
		want := before.Duplicates + 100
		if purge {
			noError(t, p.stream.Purge(t.Context()))
			want = before.Duplicates
		}
		n.feed.add("pump", 100)
		if before = n.awaitRecords(before.Records + 100); before.Duplicates != want {
			t.Errorf("purge %v: got %d duplicates, want %d", purge, before.Duplicates, want)
		}
		p.wantReadings("plant.pump", 100)
	}
}

func TestNATSSinkNeedsNoPermissionToRead(t *testing.T) {
	t.Parallel()
	p := startPlant(t, denying("$JS.API.STREAM.MSG.GET.>"), jetstream.StreamConfig{})
	p.startSink("plant", "pump", 10).awaitRecords(10)
	p.startSink("plant", "pump", 20).awaitRecords(20)
	p.wantReadings("plant.pump", 20)
}

func TestNATSSinkSendsAhead(t *testing.T) {
	t.Parallel()
	const count, delay = 2000, 30 * time.Millisecond
	p := startPlant(t, "", jetstream.StreamConfig{})
	p.cfg.Servers = []string{p.server.Link(1<<30, delay)}
	began := time.Now()
	p.startSink("plant", "pump", count).awaitRecords(count)
	if took := time.Since(began); took > count*delay/2 {
		t.Errorf("%d readings took %s at %s per round trip", count, took, delay)
	}
	p.wantReadings("plant.pump", count)
}

func TestNATSSinkStoresNothingAfterARejectedMessage(t *testing.T) {
	t.Parallel()
	p, n := startPlant(t, "", jetstream.StreamConfig{MaxMsgSize: 1000}), startNode(t)
	n.feed.add("pump", 100)
	n.feed.records[40].Sensor = strings.Repeat("n", 1000)
	p.cfg.Subject = "plant"
	n.set(v1.ConnectorSink, p.cfg)
	n.awaitError("exceeds maximum")
	p.wantReadings("plant.pump", 40)
}

func TestNATSSinkSharesAReplicatedStreamWithAnotherPublisher(t *testing.T) {
	t.Parallel()
	server := natstest.StartCluster(t)[0]
	for name, atomic := range map[string]bool{"single": false, "atomic": true} { // servers before 2.12 ignore the setting
		p := &plant{t: t, cfg: v1.ConnectorConfig{Type: v1.ConnectorNATS, Servers: []string{server.Addr}, Stream: name}}
		js := server.JetStream()
		startNode(t).await("the stream is created", func(v1.ConnectorStatus) bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			var err error
			p.stream, err = js.CreateStream(ctx, jetstream.StreamConfig{
				Name: name, Subjects: []string{name + ".>"}, Replicas: 3, Duplicates: time.Hour, AllowAtomicPublish: atomic,
			})
			return err == nil
		})
		p.startSink(name, "pump", 10).awaitRecords(10) // repeated below
		ctx, stop := context.WithCancel(t.Context())
		var other sync.WaitGroup
		other.Go(func() {
			for ctx.Err() == nil {
				js.Publish(ctx, name+".other", nil)
			}
		})
		p.startSink(name, "pump", 300).awaitRecords(300)
		stop()
		other.Wait()
		p.wantReadings(name+".pump", 300)
		last := try(p.stream.GetLastMsgForSubject(t.Context(), name+".pump")).must(t).Header
		batched := last.Get("Nats-Batch-Id") != ""
		if last.Get(jetstream.ExpectedLastMsgIDHeader) != "" || batched != p.stream.CachedInfo().Config.AllowAtomicPublish {
			t.Errorf("stream %s: got headers %v", name, last)
		}
	}
}

func TestPutRefusesASecondSinkOnAStream(t *testing.T) {
	t.Parallel()
	s := Service{Settings: &testDocuments{}, Feed: &testFeed{}}
	for _, c := range []struct {
		name, stream, domain string
		want                 error
	}{{"a", "OUT", "", nil}, {"a", "OUT", "", nil}, {"b", "OTHER", "", nil}, {"b", "OUT", "", v1.ErrInvalid}, {"c", "OUT", "site", nil}} {
		cfg := v1.ConnectorConfig{Type: v1.ConnectorNATS, Servers: []string{"n:4222"}, Stream: c.stream, Domain: c.domain, Subject: c.name}
		if _, err := s.Put(t.Context(), v1.ConnectorSink, c.name, cfg); !errors.Is(err, c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
