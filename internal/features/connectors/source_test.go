package connectors

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/testing/natstest"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/telemetry"
)

const reading = `{"sensors":{"t":1}}`

func TestEveryRecordIsStoredQuarantinedOrCounted(t *testing.T) {
	t.Parallel()
	kafka, cfg := startKafka(t, kfake.BrokerConfigs(map[string]string{"message.max.bytes": "10000000"}))
	n := startNode(t)
	rules := "rules:\n  - {topic: kafka/readings/debug, ignore: true}\n  - {topic: 'kafka/readings/meter-{device}', payload: number, sensor: kwh}\n"
	if err := n.mapper.Set(map[string]string{"site": rules}); err != nil {
		t.Fatal(err)
	}
	cases := []struct{ key, value, device, reason string }{
		{"pump", reading, "pump", ""},
		{"other", `{"device_id":"fan","sensors":{"t":1}}`, "fan", ""},
		{"meter-7", "12.5", "7", ""},
		{"meter-8", "twelve", "8", "number"},
		{"pump", "\x00\x00\x00\x00\x01avro", "pump", "JSON"},
		{"\xff\x00", reading, "", "device_id"},
		{"pump", "\x00\x00\x00\x00{" + reading, "pump", ""}, // behind the header of a schema registry
		{"pump", strings.Repeat("x", telemetry.PayloadBytesMax+1), "", "payload is over"},
		{"pump", "[" + strings.Repeat("{},", telemetry.MessagesMax) + "{}]", "pump", "more than 16384"},
	}
	records := []*kgo.Record{{Key: []byte("tombstone")}, kgo.KeyStringRecord("debug", "x")}
	for _, c := range cases {
		records = append(records, kgo.KeyStringRecord(c.key, c.value))
	}
	produce(t, kafkaClient(t, kafka), records...)
	n.set(v1.ConnectorSource, cfg)
	if s := n.awaitRecords(int64(len(records))); s.Skipped != 2 || s.Quarantined != 5 || *s.Lag != 0 {
		t.Errorf("got status %+v, want 2 skipped, 5 quarantined and no lag", s)
	}
	stored := n.stored()
	if len(stored) != len(cases) {
		t.Fatalf("got %d messages, want %d", len(stored), len(cases))
	}
	for i, c := range cases {
		if m := stored[i]; m.Device != c.device || (m.Reason == "") != (c.reason == "") || !strings.Contains(m.Reason, c.reason) {
			t.Errorf("key %q, value %.40q: got device %q and reason %q, want %q and %q", c.key, c.value, m.Device, m.Reason, c.device, c.reason)
		}
	}
	if got := stored[5].Topic; got != "kafka/readings/ff00" {
		t.Errorf("got topic %q for a binary key", got)
	}
}

func TestKafkaSourceCommitsOnlyDurableRecords(t *testing.T) {
	t.Parallel()
	kafka, cfg := startKafka(t)
	producer, at := kafkaClient(t, kafka), time.UnixMilli(1_769_180_400_000)
	send := func() {
		for range 3 { // equal readings in one millisecond
			produce(t, producer, &kgo.Record{Key: []byte("pump"), Value: []byte(reading), Timestamp: at})
		}
	}
	send()
	first := startNode(t)
	first.set(v1.ConnectorSource, cfg)
	first.awaitRecords(3)
	first.full.Store(true)
	send()
	first.awaitError("the disk is full")
	w := first.running()[0]
	if now, later := w.alarms(w.started), w.alarms(time.Now().Add(alarmAfter)); len(now) != 0 || len(later) != 1 || !strings.Contains(later[0].Text, "source test has been failing") {
		t.Errorf("got alarms %v at once and %v later", now, later)
	}
	first.disown()

	second := startNode(t)
	second.set(v1.ConnectorSource, cfg)
	second.awaitRecords(3)
	stored := append(first.stored(), second.stored()...)
	if len(stored) != 6 {
		t.Fatalf("got %d messages, want 6", len(stored))
	}
	for i, m := range stored {
		if want := at.UnixMicro() + int64(i); m.Time != want {
			t.Errorf("record %d: got time %d, want %d", i, m.Time, want)
		}
	}
}

func TestKafkaSourceReportsExpiredRecords(t *testing.T) {
	t.Parallel()
	kafka, cfg := startKafka(t)
	producer, n := kafkaClient(t, kafka), startNode(t)
	produce(t, producer, kgo.KeyStringRecord("pump", reading))
	n.set(v1.ConnectorSource, cfg)
	n.awaitRecords(1)
	n.disown()
	for range 4 {
		produce(t, producer, kgo.KeyStringRecord("pump", reading))
	}
	if err := kafka.DeleteRecords("readings", 0, 3); err != nil {
		t.Fatal(err)
	}
	n.owns.Store(true)
	n.awaitRecords(2)
	if got := n.Alarms(); len(got) != 1 || !strings.Contains(got[0].Text, "offsets 1 to 2 of partition 0") {
		t.Errorf("got alarms %v", got)
	}
}

func TestKafkaSourceSkipsAbortedTransactionsAndEarlierRecords(t *testing.T) {
	t.Parallel()
	kafka, cfg := startKafka(t)
	produce(t, kafkaClient(t, kafka), &kgo.Record{Key: []byte("old"), Value: []byte(reading), Timestamp: time.Now().Add(-2 * time.Hour)})
	producer := kafkaClient(t, kafka, kgo.TransactionalID("producer"))
	for _, key := range []string{"aborted", "committed"} {
		if err := producer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		produce(t, producer, kgo.KeyStringRecord(key, reading))
		if err := producer.EndTransaction(t.Context(), key == "committed"); err != nil {
			t.Fatal(err)
		}
	}
	n := startNode(t)
	cfg.From = time.Now().Add(-time.Hour).Format(time.RFC3339)
	n.set(v1.ConnectorSource, cfg)
	n.await("there is no lag", func(s v1.ConnectorStatus) bool { return s.Records > 0 && *s.Lag == 0 })
	if got := n.stored(); len(got) != 1 || got[0].Device != "committed" {
		t.Errorf("got %+v", got)
	}
}

func TestKafkaSourceFollowsARecreatedTopic(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	kafka, cfg := startKafka(t)
	n := startNode(t)
	produce(t, kafkaClient(t, kafka), kgo.KeyStringRecord("a", reading), kgo.KeyStringRecord("b", reading))
	n.set(v1.ConnectorSource, cfg)
	n.awaitRecords(2)
	if err := kafka.DeleteTopic("readings"); err != nil {
		t.Fatal(err)
	}
	n.awaitError("UNKNOWN_TOPIC")
	if err := kafka.CreateTopic("readings", 1, nil); err != nil {
		t.Fatal(err)
	}
	produce(t, kafkaClient(t, kafka), kgo.KeyStringRecord("c", reading))
	if s := n.awaitRecords(3); s.State != v1.ConnectorRunning || n.stored()[2].Device != "c" {
		t.Errorf("got status %+v and messages %+v", s, n.stored())
	}
}

func TestNATSSourceAcknowledgesOnlyDurableMessages(t *testing.T) {
	t.Parallel()
	server := natstest.Start(t, "")
	js := server.JetStream()
	stream := createStream(t, js)
	send := func(from, to int) {
		for i := from; i < to; i++ {
			for _, subject := range []string{"plant.hall.pump", "plant.yard.gate"} {
				if _, err := js.Publish(t.Context(), subject, fmt.Appendf(nil, `{"sensors":{"n":%d}}`, i)); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	send(0, 5)
	cfg := v1.ConnectorConfig{Type: v1.ConnectorNATS, Servers: []string{server.Addr}, Stream: "PLANT", Subject: "plant.hall.*"}
	first := startNode(t)
	first.full.Store(true)
	first.set(v1.ConnectorSource, cfg)
	first.awaitError("the disk is full")
	first.disown()
	send(5, 10)

	second := startNode(t)
	second.set(v1.ConnectorSource, cfg)
	second.await("there is no lag", func(s v1.ConnectorStatus) bool { return s.Records >= 10 && *s.Lag == 0 })
	seen := map[float64]bool{}
	for _, m := range second.stored() {
		if seen[m.Readings[0].Value.Float64()] = true; m.Device != "pump" || m.Topic != "nats/plant/hall/pump" {
			t.Errorf("got device %q on %q", m.Device, m.Topic)
		}
	}
	if len(seen) != 10 {
		t.Errorf("got values %v, want 0 to 9", seen)
	}

	// A consumer that somebody deletes is created again.
	if err := stream.DeleteConsumer(t.Context(), "sluice-test"); err != nil {
		t.Fatal(err)
	}
	second.awaitRecords(20)
}
