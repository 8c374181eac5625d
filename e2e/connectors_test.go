package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/natstest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

const (
	connectorPassword = "nats-password-0815"
	connectorTimeout  = 3 * time.Minute
)

// connectorRig is a cluster between two topics of kfake and two streams of a real nats-server.
type connectorRig struct {
	t       *testing.T
	cluster *devcluster.Cluster
	kafka   *kfake.Cluster
	nats    *natstest.Server
	js      jetstream.JetStream
	sent    int // rounds; each has one reading of every device
}

// Of each pair, the first device sends Sluice's own format and the second a mapped number. None sends a timestamp.
var connectorDevices = []string{"k-pump", "k-meter", "n-pump", "n-meter"}

// TestConnectorsSurviveKills: readings pass from Kafka and NATS through the cluster back to both, while the nodes that
// run the connectors and the NATS server are killed.
func TestConnectorsSurviveKills(t *testing.T) {
	t.Parallel()
	r := startConnectorRig(t)
	r.define()
	subscriber := dialMQTT(t, r.node(), mqttOptions{id: "backend", clean: true, brief: true})
	subscriber.subscribe("devices/+/telemetry", 1)
	r.send(200)
	r.kcat("k-pump|not JSON\n", "-P", "-t", "in", "-K", "|")
	r.publishNATS("in.n-pump", "not JSON")
	r.awaitDelivery()
	testenv.Eventually(t, "a subscriber has the records of both sources", func() bool { return len(subscriber.received()) >= r.sent*len(connectorDevices) })
	_ = subscriber.conn.Close()

	// Kafka rejects commits, so the source dies with stored records that will all be delivered again.
	fault := r.kafka.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetCommit}, Err: kerr.GroupAuthorizationFailed, Count: -1})
	r.kcat("k-pump|not JSON either\n", "-P", "-t", "in", "-K", "|")
	r.send(100)
	r.await(v1.ConnectorSource, "kafka", func(c v1.Connector) bool { return strings.Contains(c.LastError, "GROUP_AUTHORIZATION_FAILED") })
	killed := r.killOwner(v1.ConnectorSource, "kafka")
	fault.Remove()
	r.awaitDelivery()
	r.restart(killed)

	for _, c := range []struct {
		direction v1.ConnectorDirection
		name      string
	}{{v1.ConnectorSource, "nats"}, {v1.ConnectorSink, "nats"}, {v1.ConnectorSink, "kafka"}} {
		r.send(500)
		killed = r.killOwner(c.direction, c.name)
		r.send(50)
		r.await(c.direction, c.name, func(c v1.Connector) bool { return c.State == v1.ConnectorRunning && c.Node != killed.ID })
		r.restart(killed)
	}

	r.send(200)
	r.nats.Kill()
	r.await(v1.ConnectorSink, "nats", func(c v1.Connector) bool { return c.State == v1.ConnectorFailing })
	r.nats.Restart()
	r.send(10)
	r.awaitDelivery()

	r.checkRows()
	r.checkRedeliveries()
	r.checkStream("Kafka", r.readKafka)
	r.checkStream("NATS", r.readNATS)
	r.checkAdministration()
}

func startConnectorRig(t *testing.T, change ...func(*devcluster.Options)) *connectorRig {
	if _, err := exec.LookPath("kcat"); err != nil {
		testenv.Missing(t, "kcat is missing")
	}
	r := &connectorRig{t: t, nats: natstest.Start(t, fmt.Sprintf("authorization {user: sluice, password: %q, timeout: 60}", connectorPassword))}
	var err error
	if r.kafka, err = kfake.NewCluster(kfake.SeedTopics(3, "in", "out")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.kafka.Close)
	r.js = r.nats.JetStream(nats.UserInfo("sluice", connectorPassword))
	for _, name := range []string{"in", "out"} {
		if _, err := r.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: name, Subjects: []string{name + ".>"}, Duplicates: time.Hour}); err != nil {
			t.Fatal(err)
		}
	}
	r.cluster = testcluster.Start(t, change...)
	return r
}

func (r *connectorRig) define() {
	t, n, dir := r.t, r.node(), r.t.TempDir()
	rules, password := filepath.Join(dir, "meters.yaml"), filepath.Join(dir, "password")
	if err := errors.Join(os.WriteFile(password, []byte(connectorPassword+"\n"), 0o600), os.WriteFile(rules, []byte(`rules:
  - {topic: "kafka/in/{site}-meter", device: "{site}-meter", payload: number, sensor: n}
  - {topic: "nats/in/{site}-meter", device: "{site}-meter", payload: number, sensor: n}
`), 0o600)); err != nil {
		t.Fatal(err)
	}
	succeeds(t, n, "mapping", "set", "--rules", rules)
	kafka := []string{"kafka", "--kafka", strings.Join(r.kafka.ListenAddrs(), ",")}
	nats := []string{"nats", "--nats", r.nats.Addr, "--user", "sluice", "--password-file", password}
	sink, source := []string{"feed", "sink", "set"}, []string{"feed", "source", "set"}
	fails(t, n, "server 1 must be HOST:PORT", slices.Concat(source, []string{"x", "--stream", "in", "--nats", "nats://u:" + connectorPassword + "@" + r.nats.Addr})...)
	succeeds(t, n, slices.Concat(sink, kafka, []string{"--topic", "out"})...)
	succeeds(t, n, slices.Concat(sink, nats, []string{"--stream", "out", "--subject", "out"})...)
	succeeds(t, n, slices.Concat(source, kafka, []string{"--topic", "in", "--no-wait"})...)
	fails(t, n, "stream not found", slices.Concat(source, nats, []string{"--stream", "typo"})...)
	succeeds(t, n, slices.Concat(source, nats, []string{"--stream", "in"})...)
}

func (r *connectorRig) node() *devcluster.Node {
	return r.cluster.Nodes()[slices.IndexFunc(r.cluster.Nodes(), (*devcluster.Node).Running)]
}

func (r *connectorRig) kcat(input string, args ...string) string {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), connectorTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "kcat", append(args, "-b", r.kafka.ListenAddrs()[0])...)
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
	out, err := cmd.Output()
	if err != nil {
		r.t.Fatalf("kcat %v: %v\n%s", args, err, &stderr)
	}
	return string(out)
}

func (r *connectorRig) publishNATS(subject, payload string) {
	r.t.Helper()
	if _, err := r.js.Publish(r.t.Context(), subject, []byte(payload)); err != nil {
		r.t.Fatal(err)
	}
}

// send writes each value twice in a row, so that only its time tells a reading from the one before.
func (r *connectorRig) send(rounds int) {
	testenv.Eventually(r.t, "NATS is reachable", r.js.Conn().IsConnected)
	var lines strings.Builder
	for i := r.sent; i < r.sent+rounds; i++ {
		own, number := fmt.Sprintf(`{"sensors":{"n":%d}}`, i/2), fmt.Sprint(i/2)
		fmt.Fprintf(&lines, "k-pump|%s\nk-meter|%s\n", own, number)
		r.publishNATS("in.n-pump", own)
		r.publishNATS("in.n-meter", number)
	}
	r.kcat(lines.String(), "-P", "-t", "in", "-K", "|")
	r.sent += rounds
}

func (r *connectorRig) await(d v1.ConnectorDirection, name string, ok func(v1.Connector) bool) (found v1.Connector) {
	r.t.Helper()
	cl, reached := clientOf(r.t, r.node()), false
	defer func() {
		if !reached {
			r.t.Logf("last status: %+v", found.ConnectorStatus)
		}
	}()
	testenv.Eventually(r.t, fmt.Sprintf("%s %s reaches the expected state", d, name), func() bool {
		list, _ := cl.Connectors(r.t.Context(), d)
		i := slices.IndexFunc(list, func(c v1.Connector) bool { return c.Name == name })
		if i >= 0 {
			found = list[i]
		}
		return i >= 0 && ok(found)
	})
	reached = true
	return found
}

func (r *connectorRig) killOwner(d v1.ConnectorDirection, name string) *devcluster.Node {
	r.t.Helper()
	owner := r.await(d, name, func(c v1.Connector) bool { return c.Node != "" }).Node
	n := r.cluster.Nodes()[slices.IndexFunc(r.cluster.Nodes(), func(n *devcluster.Node) bool { return n.ID == owner })]
	if err := n.Kill(); err != nil {
		r.t.Fatal(err)
	}
	return n
}

func (r *connectorRig) restart(n *devcluster.Node) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), connectorTimeout)
	defer cancel()
	if err := errors.Join(n.Start(), n.WaitReady(ctx)); err != nil {
		r.t.Fatal(err)
	}
}

// awaitDelivery waits until all readings are stored, and no connector has lag.
func (r *connectorRig) awaitDelivery() {
	r.t.Helper()
	for _, device := range connectorDevices {
		testenv.Eventually(r.t, "all readings of "+device+" are stored", func() bool {
			got, _ := readings(r.t.Context(), r.node(), device)
			return len(got) >= r.sent
		})
	}
	for _, d := range []v1.ConnectorDirection{v1.ConnectorSource, v1.ConnectorSink} {
		for _, name := range []string{"kafka", "nats"} {
			r.await(d, name, func(c v1.Connector) bool { return c.State == v1.ConnectorRunning && c.Lag != nil && *c.Lag == 0 })
		}
	}
}

func (r *connectorRig) checkRows() {
	for _, device := range connectorDevices {
		got, err := readings(r.t.Context(), r.node(), device)
		if err != nil || len(got) != r.sent {
			r.t.Fatalf("%s: got %d rows, want %d: %v", device, len(got), r.sent, err)
		}
		for i, row := range got {
			if row.Value != float64(i/2) {
				r.t.Fatalf("%s: row %d is %v, want %d", device, i, row, i/2)
			}
		}
	}
}

func (r *connectorRig) checkRedeliveries() {
	cl := clientOf(r.t, r.node())
	var got []string
	for q, err := range cl.Quarantine(r.t.Context(), client.ListQuery{}) {
		if err != nil {
			r.t.Fatal(err)
		}
		got = append(got, q.Topic)
	}
	if slices.Sort(got); !slices.Equal(got, []string{"kafka/in/k-pump", "kafka/in/k-pump", "nats/in/n-pump"}) {
		r.t.Errorf("got quarantined messages on %q", got)
	}
	if ledger, err := cl.Ledger(r.t.Context()); err != nil || ledger.Totals.Duplicate == 0 {
		r.t.Errorf("no record was delivered twice: %+v, %v", ledger, err)
	}
}

// sunk is a record that a sink has written, with its key and the ID in its header.
type sunk struct{ key, id, value string }

// awaitRecords reads until there is an ID for every reading. A lag of zero may predate the last of them.
func (r *connectorRig) awaitRecords(read func() []sunk) (records []sunk) {
	testenv.Eventually(r.t, "the sink has written all readings", func() bool {
		records = read()
		ids := map[string]bool{}
		for _, s := range records {
			ids[s.id] = true
		}
		return len(ids) >= r.sent*len(connectorDevices)
	})
	return records
}

func (r *connectorRig) readKafka() (records []sunk) {
	for line := range strings.Lines(r.kcat("", "-C", "-t", "out", "-e", "-q", "-f", `%k|%h|%s\n`)) {
		f := strings.SplitN(line, "|", 3)
		records = append(records, sunk{f[0], strings.TrimPrefix(f[1], "sluice-id="), f[2]})
	}
	return records
}

func (r *connectorRig) readNATS() (records []sunk) {
	stream, err := r.js.Stream(r.t.Context(), "out")
	if err != nil {
		r.t.Fatal(err)
	}
	count := int(stream.CachedInfo().State.Msgs)
	consumer, err := stream.CreateConsumer(r.t.Context(), jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy, InactiveThreshold: time.Minute})
	if err != nil {
		r.t.Fatal(err)
	}
	batch, err := consumer.Fetch(count, jetstream.FetchMaxWait(connectorTimeout))
	if err != nil {
		r.t.Fatal(err)
	}
	for m := range batch.Messages() {
		records = append(records, sunk{strings.TrimPrefix(m.Subject(), "out."), m.Headers().Get(jetstream.MsgIDHeader), string(m.Data())})
	}
	return records
}

// checkStream wants the first copy of every reading, in order per device.
func (r *connectorRig) checkStream(system string, read func() []sunk) {
	seen, count := map[string]bool{}, map[string]int{}
	for _, s := range r.awaitRecords(read) {
		var record v1.FeedRecord
		if err := json.Unmarshal([]byte(s.value), &record); err != nil || record.ID != s.id || record.Device != s.key {
			r.t.Fatalf("%s: got %+v: %v", system, s, err)
		}
		if seen[s.id] {
			continue
		}
		if want := count[s.key] / 2; int(record.Value) != want {
			r.t.Fatalf("%s: record %d of %s is %s, want value %d", system, count[s.key], s.key, s.value, want)
		}
		seen[s.id] = true
		count[s.key]++
	}
	for _, device := range connectorDevices {
		if count[device] != r.sent {
			r.t.Errorf("%s: got %d records of %s, want %d", system, count[device], device, r.sent)
		}
	}
}

func (r *connectorRig) checkAdministration() {
	t, n := r.t, r.node()
	wants(t, "source list", succeeds(t, n, "feed", "source", "list"), "LAST ERROR", "kafka", "nats")
	shown := succeeds(t, n, "feed", "sink", "list", "--json")
	wants(t, "sink list", shown, `"secrets":["password"]`)
	testenv.Eventually(t, "the audit log has the sink", func() bool {
		audit := succeeds(t, n, "audit", "export")
		shown += audit
		return strings.Contains(audit, "put-sink")
	})
	var metrics string
	for _, n := range r.cluster.Nodes() {
		text, _ := clientOf(t, n).Metrics(t.Context())
		metrics += string(text)
	}
	wants(t, "metrics", metrics, `sluice_connector_records_total{connector="nats",direction="sink"}`)
	if strings.Contains(shown+metrics, connectorPassword) {
		t.Errorf("the password is shown in\n%s", shown)
	}
	succeeds(t, n, "feed", "sink", "delete", "kafka")
	fails(t, n, "not found", "feed", "sink", "delete", "kafka")
	if got := succeeds(t, n, "feed", "consumers"); strings.Contains(got, "sink:kafka") || !strings.Contains(got, "sink:nats") {
		t.Errorf("after deleting sink kafka, the consumers are\n%s", got)
	}
}
