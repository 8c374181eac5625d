package connectors

import (
	"context"
	"runtime"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func numberedMessages(count int) []message {
	messages := make([]message, count)
	for i := range messages {
		messages[i] = message{id: strconv.Itoa(i), device: "pump", value: []byte(reading)}
	}
	return messages
}

func startKafkaWriter(t *testing.T) (*kfake.Cluster, *kafkaWriter) {
	kafka, cfg := startKafka(t)
	client := try(dialProducer(t.Context(), &definition{ConnectorConfig: cfg}, compressionNone, produceBytesMax)).must(t)
	t.Cleanup(client.Close)
	return kafka, &kafkaWriter{client: client, topic: cfg.Topic}
}

func wantKafkaRecords(t *testing.T, kafka *kfake.Cluster, want int64) {
	t.Helper()
	if got := kafka.PartitionInfo("readings", 0).HighWatermark; got != want {
		t.Fatalf("the topic has %d records, want %d", got, want)
	}
}

func TestKafkaRecordsDoNotOvertakeARejectedBatch(t *testing.T) {
	t.Parallel()
	messages := numberedMessages(pageRecordsMax)
	for range 10 {
		kafka, w := startKafkaWriter(t)
		try(w.produce(t.Context(), messages[:1])).must(t)
		kafka.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.TopicAuthorizationFailed, Count: 1})
		ctx, stop := context.WithCancel(t.Context())
		go func() { // keeps the client's sender running, as the previous page can
			for w.client.Flush(ctx) == nil && ctx.Err() == nil {
				runtime.Gosched()
			}
		}()
		refused, err := w.produce(ctx, messages)
		stop()
		if err == nil || len(refused) != len(messages) {
			t.Fatalf("%d of %d messages were refused: %v", len(refused), len(messages), err)
		}
		wantKafkaRecords(t, kafka, 1)
	}
}

func TestKafkaRecordsDoNotOvertakeAnOversizedRecord(t *testing.T) {
	t.Parallel()
	kafka, w := startKafkaWriter(t)
	messages := numberedMessages(10)
	messages[3].value = make([]byte, produceBytesMax)
	refused, err := w.produce(t.Context(), messages)
	if err == nil || len(refused) != 7 {
		t.Errorf("got %d refused messages and error %v, want 7 and an error", len(refused), err)
	}
	wantKafkaRecords(t, kafka, 3)
}
