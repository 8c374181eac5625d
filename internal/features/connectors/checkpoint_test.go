package connectors

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/twmb/franz-go/pkg/kgo"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/telemetry"
)

// testInput is a topic or stream.
type testInput struct {
	cfg     v1.ConnectorConfig
	send    func(count int, payload string)
	expire  func(count int) // removes the oldest records
	replace func()
}

func kafkaInput(t *testing.T) testInput {
	kafka, cfg := startKafka(t)
	at := time.Now()
	return testInput{
		cfg: cfg,
		send: func(count int, payload string) {
			producer := kafkaClient(t, kafka)
			for range count {
				produce(t, producer, &kgo.Record{Key: []byte("pump"), Value: []byte(payload), Timestamp: at})
			}
		},
		expire: func(count int) { noError(t, kafka.DeleteRecords("readings", 0, int64(count))) },
		replace: func() {
			noError(t, kafka.DeleteTopic("readings"))
			noError(t, kafka.CreateTopic("readings", 1, nil))
		},
	}
}

func natsInput(t *testing.T, config string) testInput {
	p := startPlant(t, config, jetstream.StreamConfig{})
	return testInput{
		cfg:    p.cfg,
		send:   func(count int, payload string) { p.send("plant.pump", count, payload) },
		expire: func(count int) { noError(t, p.stream.Purge(t.Context(), jetstream.WithPurgeSequence(uint64(count+1)))) },
		replace: func() {
			noError(t, p.js.DeleteStream(t.Context(), "PLANT"))
			createStream(t, p.js)
		},
	}
}

// denying returns the configuration of a NATS server that refuses requests on a subject.
func denying(subject string) string {
	return fmt.Sprintf("no_auth_user: u\nauthorization {users: [{user: u, password: p, permissions: {publish: {deny: [%q]}}}]}", subject)
}

func eachInput(t *testing.T, test func(*testing.T, testInput)) {
	t.Parallel()
	t.Run("Kafka", func(t *testing.T) { t.Parallel(); test(t, kafkaInput(t)) })
	t.Run("NATS", func(t *testing.T) { t.Parallel(); test(t, natsInput(t, "")) })
}

var restoredCluster = Cluster{ID: "restored", Restored: time.Now()}

// burst has no timestamps, and so many messages that it moves the times of the next record.
const burstMessages = 2000

var burst = "[" + strings.Repeat(reading+",", burstMessages-1) + reading + "]"

// readPastABackup reads three records, takes the checkpoint, and reads three more.
func readPastABackup(t *testing.T, in testInput) (original *testNode, checkpoint string) {
	original = startNode(t)
	in.send(3, burst)
	original.set(v1.ConnectorSource, in.cfg)
	original.awaitRecords(3)
	checkpoint = original.checkpoint()
	in.send(3, burst)
	original.owns.Store(true)
	original.awaitRecords(3)
	original.disown()
	return original, checkpoint
}

// wantReread starts the source on n, and expects the last records of the original node with the same times.
func wantReread(n, original *testNode, in testInput, records int) {
	n.t.Helper()
	n.set(v1.ConnectorSource, in.cfg)
	n.awaitRecords(int64(records))
	n.wantNoTrouble()
	got, want := n.stored(), original.stored()[(6-records)*burstMessages:]
	if !slices.EqualFunc(got, want, func(a, b telemetry.Message) bool { return a.Time == b.Time }) {
		n.t.Errorf("got %d messages from time %d, want %d from %d", len(got), got[0].Time, len(want), want[0].Time)
	}
}

func TestSourceReturnsToTheCheckpointOfABackup(t *testing.T) {
	eachInput(t, func(t *testing.T, in testInput) {
		original, checkpoint := readPastABackup(t, in)
		wantReread(startNodeOf(t, restoredCluster, checkpoint), original, in, 3)
	})
}

func TestNATSSourceNeedsToDeleteItsConsumerOnlyAfterARestore(t *testing.T) {
	t.Parallel()
	in := natsInput(t, denying("$JS.API.CONSUMER.DELETE.>"))
	original, checkpoint := readPastABackup(t, in)
	in.send(1, reading)
	n := startNodeOf(t, original.cluster, checkpoint)
	n.set(v1.ConnectorSource, in.cfg)
	n.awaitRecords(1)
	n.wantNoTrouble()
	n.disown()
	n = startNodeOf(t, restoredCluster, checkpoint)
	n.set(v1.ConnectorSource, in.cfg)
	n.awaitError("delete consumer: nats: permissions violation")
}

func TestSourceReturnsToTheCheckpointAfterARollback(t *testing.T) {
	eachInput(t, func(t *testing.T, in testInput) {
		original, checkpoint := readPastABackup(t, in)
		wantReread(startNodeOf(t, original.cluster, checkpoint), original, in, 3)
	})
}

func TestSourceThatIsNewerThanTheBackupStartsOver(t *testing.T) {
	eachInput(t, func(t *testing.T, in testInput) {
		original, _ := readPastABackup(t, in)
		wantReread(startNodeOf(t, restoredCluster, ""), original, in, 6)
	})
}

func TestRecordsThatExpiredAfterTheBackupRaiseALastingAlarm(t *testing.T) {
	eachInput(t, func(t *testing.T, in testInput) {
		_, checkpoint := readPastABackup(t, in)
		in.expire(6)
		want := map[string]string{v1.ConnectorKafka: "offsets 3 to 5", v1.ConnectorNATS: "messages 4 to 6"}[in.cfg.Type]
		n := startNodeOf(t, restoredCluster, checkpoint)
		n.set(v1.ConnectorSource, in.cfg)
		n.awaitAlarm(want)
		in.send(1, reading)
		n.awaitRecords(1)
		n.disown()
		n.owns.Store(true)
		n.awaitAlarm(want)

		n.set(v1.ConnectorSource, in.cfg)
		in.send(1, reading)
		n.awaitRecords(1)
		n.wantNoTrouble()
	})
}

func TestCheckpointOfAReplacedInputSkipsNothing(t *testing.T) {
	eachInput(t, func(t *testing.T, in testInput) {
		original, checkpoint := readPastABackup(t, in)
		in.replace()
		in.send(8, reading)
		original.owns.Store(true)
		original.awaitRecords(8)
		original.disown()
		n := startNodeOf(t, restoredCluster, checkpoint)
		n.set(v1.ConnectorSource, in.cfg)
		n.awaitRecords(8)
		n.awaitAlarm("was replaced")
	})
}

func TestRestoreWithoutAPositionRaisesAnAlarm(t *testing.T) {
	t.Parallel()
	n := startNodeOf(t, Cluster{ID: "restored", Restored: time.Now().Add(time.Hour)}, "")
	n.set(v1.ConnectorSource, kafkaInput(t).cfg)
	n.awaitAlarm("the backup has no position")
}

func TestWorkQueueRaisesAnAlarmAfterARestoreButNotAfterACrash(t *testing.T) {
	t.Parallel()
	p := startPlant(t, "", jetstream.StreamConfig{Retention: jetstream.WorkQueuePolicy})
	in := testInput{cfg: p.cfg, send: func(count int, payload string) { p.send("plant.pump", count, payload) }}
	original, checkpoint := readPastABackup(t, in)
	for _, cluster := range []Cluster{original.cluster, restoredCluster} {
		n := startNodeOf(t, cluster, checkpoint)
		in.send(1, reading)
		n.set(v1.ConnectorSource, in.cfg)
		n.awaitRecords(1)
		if got := n.Alarms(); (len(got) > 0) != (cluster == restoredCluster) {
			t.Errorf("cluster %s: got alarms %v", cluster.ID, got)
		}
		n.disown()
	}
}
