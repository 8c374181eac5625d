package rehearsal

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/telemetry"
)

// pager is the webhook of the receiver on-call.
type pager struct {
	url string

	mu     sync.Mutex
	alerts map[string]v1.Alert // by ID, as last notified
}

func startPager(t *testing.T) *pager {
	p := &pager{alerts: map[string]v1.Alert{}}
	server := httptest.NewServer(p)
	t.Cleanup(server.Close)
	p.url = server.URL
	return p
}

func (p *pager) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var body struct{ Alerts []v1.Alert }
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, a := range body.Alerts {
		if a.Kind != telemetry.AlertCluster { // the monitor judges alarms
			p.alerts[a.ID] = a
		}
	}
}

func (p *pager) received() map[string]v1.Alert {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.alerts)
}

// lake is the Kafka topic of the sink.
type lake struct {
	kafka   *kfake.Cluster
	records atomic.Int64
}

func startLake(t *testing.T) *lake {
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(3, "readings"))
	must(t, err)
	t.Cleanup(kafka.Close)
	return &lake{kafka: kafka}
}

// consume passes on each record, and then frees its memory.
func (l *lake) consume(t *testing.T, j *journal, handle func(record []byte)) {
	consumer, err := kgo.NewClient(kgo.SeedBrokers(l.kafka.ListenAddrs()...), kgo.ConsumeTopics("readings"))
	must(t, err)
	background(t, func(ctx context.Context) {
		defer consumer.Close()
		for ctx.Err() == nil {
			consumer.PollFetches(ctx).EachPartition(func(p kgo.FetchTopicPartition) {
				if j.failed(ctx, "kafka", p.Err) || len(p.Records) == 0 {
					return
				}
				p.EachRecord(func(r *kgo.Record) { handle(r.Value) })
				l.records.Add(int64(len(p.Records)))
				j.failed(ctx, "kafka", l.kafka.DeleteRecords(p.Topic, p.Partition, p.Records[len(p.Records)-1].Offset))
			})
		}
	})
}
