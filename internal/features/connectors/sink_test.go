package connectors

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/feed"
	"github.com/sluice-iot/sluice/internal/testing/natstest"
	"github.com/sluice-iot/sluice/store"
)

// testFeed serves its records as one page until they are committed.
type testFeed struct {
	Feed
	mu      sync.Mutex
	records []store.Record
}

func (f *testFeed) add(device string, count int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range count {
		f.records = append(f.records, store.Record{Device: device, Point: store.Point{Time: int64(i + 1), Sensor: "n", Value: float64(i)}})
	}
}

func (f *testFeed) waiting() []store.Record {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.records
}

func (f *testFeed) Read(context.Context, feed.Query) (feed.Page, error) {
	records := f.waiting()
	return feed.Page{Records: records, Moved: len(records) > 0}, nil
}

func (*testFeed) Create(context.Context, string, feed.Start) error { return nil }

func (f *testFeed) Commit(context.Context, string, feed.Cursor) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.records = nil
	return nil
}

func (f *testFeed) Consumer(context.Context, string) (feed.Consumer, error) {
	return feed.Consumer{Records: uint64(len(f.waiting()))}, nil
}

func TestKafkaSinkKeepsItsPositionAndOrderWhenAWriteIsRejected(t *testing.T) {
	t.Parallel()
	kafka, cfg := startKafka(t)
	n := startNode(t)
	n.feed.add("pump", pageRecordsMax) // several produce requests
	fault := kafka.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.TopicAuthorizationFailed, Count: 1})
	defer fault.Remove()
	n.set(v1.ConnectorSink, cfg)
	n.awaitError("TOPIC_AUTHORIZATION_FAILED")
	n.awaitRecords(pageRecordsMax)

	consumer := kafkaClient(t, kafka, kgo.ConsumeTopics("readings"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for next := 0; next < pageRecordsMax; {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %d records: %v", next, err)
		}
		for _, k := range fetches.Records() {
			var r v1.FeedRecord
			if err := json.Unmarshal(k.Value, &r); err != nil || int(r.Value) > next || string(k.Key) != "pump" || string(k.Headers[0].Value) != r.ID {
				t.Fatalf("got %s with key %q and headers %q, want value %d: %v", k.Value, k.Key, k.Headers, next, err)
			}
			next = max(next, int(r.Value)+1)
		}
	}
}

func TestNATSSinkWaitsForAFullStream(t *testing.T) {
	t.Parallel()
	server := natstest.Start(t, "")
	js, n := server.JetStream(), startNode(t)
	limits := jetstream.StreamConfig{Name: "OUT", Subjects: []string{"out.*"}, MaxMsgs: 4, Discard: jetstream.DiscardNew}
	stream, err := js.CreateStream(t.Context(), limits)
	if err != nil {
		t.Fatal(err)
	}
	n.feed.add("hall..pump.", 10)
	cfg := v1.ConnectorConfig{Type: v1.ConnectorNATS, Servers: []string{server.Addr}, Stream: "OUT", Subject: "out.deep"}
	n.set(v1.ConnectorSink, cfg)
	n.awaitError("stores out.*, but not out.deep.*")
	cfg.Subject = "out"
	n.set(v1.ConnectorSink, cfg)
	n.awaitError("maximum messages")
	n.await("the lag is shown", func(s v1.ConnectorStatus) bool { return s.Lag != nil && *s.Lag == 10 })

	limits.MaxMsgs = 100
	if _, err := js.UpdateStream(t.Context(), limits); err != nil {
		t.Fatal(err)
	}
	n.awaitRecords(10)
	var got []v1.Float
	for seq := uint64(1); ; seq++ {
		m, err := stream.GetMsg(t.Context(), seq)
		if err != nil {
			break
		}
		var r v1.FeedRecord
		if err := json.Unmarshal(m.Data, &r); err != nil || m.Subject != "out.hall%2E%2Epump%2E" || m.Header.Get(jetstream.MsgIDHeader) != r.ID {
			t.Errorf("got %s on %s with header %v: %v", m.Data, m.Subject, m.Header, err)
		}
		got = append(got, r.Value)
	}
	if want := []v1.Float{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}; !slices.Equal(got, want) {
		t.Errorf("got values %v, want %v", got, want)
	}
}

func TestCovers(t *testing.T) {
	t.Parallel()
	for filter, want := range map[string]bool{">": true, "a.>": true, "a.b.>": true, "*.b.*": true, "a.*": false, "a.b.c": false, "a.b.*.>": false, "b.>": false} {
		if got := covers(filter, "a.b.*"); got != want {
			t.Errorf("covers(%q, a.b.*) = %v", filter, got)
		}
	}
}
