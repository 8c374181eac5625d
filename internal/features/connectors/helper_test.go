package connectors

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"log/slog"
	"math/big"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// testNode runs a Manager against a log in memory.
type testNode struct {
	*Manager
	t       *testing.T
	mapper  *mapping.Mapper
	feed    testFeed
	docs    testDocuments
	cluster Cluster
	owns    atomic.Bool
	full    atomic.Bool // the log refuses everything

	mu       sync.Mutex
	messages []telemetry.Message // Time is that of the publish
}

// testDocuments are settings in memory.
type testDocuments struct{ texts sync.Map } // by kind and name

func (d *testDocuments) Texts(_ context.Context, kind string) map[string]string {
	texts := map[string]string{}
	for key, text := range d.texts.Range {
		if name, ok := strings.CutPrefix(key.(string), kind+"/"); ok && text != "" {
			texts[name] = text.(string)
		}
	}
	return texts
}

func (d *testDocuments) Change(ctx context.Context, kind, name string, edit func(string) (string, error)) error {
	text, err := edit(d.Texts(ctx, kind)[name])
	if err == nil {
		d.texts.Store(kind+"/"+name, text)
	}
	return err
}

func startNode(t *testing.T) *testNode {
	return startNodeOf(t, Cluster{ID: "original"}, "")
}

func startNodeOf(t *testing.T, cluster Cluster, checkpoint string) *testNode {
	n := &testNode{Manager: NewManager(slog.New(slog.DiscardHandler), prometheus.NewRegistry()), t: t, mapper: mapping.New(nil)}
	n.owns.Store(true)
	n.cluster = cluster
	n.docs.texts.Store("checkpoints/test", checkpoint)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		n.Run(ctx, Deps{
			Node: "n1", Owns: func(key string) bool { return n.owns.Load() && strings.HasSuffix(key, " test") },
			Publish: n.publish, Mapper: n.mapper, Feed: &n.feed,
			Documents: &n.docs, Cluster: func() Cluster { return n.cluster },
		})
	})
	t.Cleanup(func() { cancel(); running.Wait() })
	return n
}

func (n *testNode) publish(p *telemetry.Publish, done func(telemetry.Result)) {
	if n.full.Load() {
		done(telemetry.Result{Refused: 1, Refusal: telemetry.RefusalQuota, Reason: "the disk is full"})
		return
	}
	msgs, err := p.Messages(telemetry.NewScanner(), nil)
	if err != nil {
		done(telemetry.Result{Refused: 1, Refusal: telemetry.RefusalTopic, Reason: err.Error()})
		return
	}
	var r telemetry.Result
	n.mu.Lock()
	for _, m := range msgs {
		if m.Time, m.Topic = p.Time, p.Topic; m.Reason != "" {
			r.Quarantined++
		}
		n.messages = append(n.messages, m)
	}
	n.mu.Unlock()
	done(r)
}

func (n *testNode) stored() []telemetry.Message {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.messages)
}

// set defines the connector that the node runs, and waits until it has replaced the previous one.
func (n *testNode) set(d v1.ConnectorDirection, cfg v1.ConnectorConfig) {
	n.t.Helper()
	updated := v1.Time(time.Now().UnixMicro())
	text, _ := json.Marshal(definition{ConnectorConfig: cfg, Updated: updated})
	n.docs.texts.Store(kind(d)+"/test", string(text))
	if err := n.Kind(d).Use(n.docs.Texts(n.t.Context(), kind(d))); err != nil {
		n.t.Fatal(err)
	}
	n.await("the connector starts", func(v1.ConnectorStatus) bool {
		return slices.ContainsFunc(n.Reports(), func(r Report) bool { return r.Updated == updated })
	})
}

// await polls the status of the node's connector, which is empty if there is none.
func (n *testNode) await(what string, ok func(v1.ConnectorStatus) bool) v1.ConnectorStatus {
	n.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(20 * time.Millisecond) {
		var s v1.ConnectorStatus
		for _, r := range n.Reports() {
			s = r.Status
		}
		if ok(s) {
			return s
		}
		if time.Now().After(deadline) {
			n.t.Fatalf("timed out waiting until %s: status %+v", what, s)
		}
	}
}

func (n *testNode) awaitRecords(count int64) v1.ConnectorStatus {
	n.t.Helper()
	return n.await("all records are done", func(s v1.ConnectorStatus) bool { return s.Records >= count })
}

func (n *testNode) awaitError(text string) {
	n.t.Helper()
	n.await("the last error has "+text, func(s v1.ConnectorStatus) bool { return strings.Contains(s.LastError, text) })
}

func (n *testNode) awaitAlarm(text string) {
	n.t.Helper()
	n.await("an alarm has "+text, func(v1.ConnectorStatus) bool {
		return slices.ContainsFunc(n.Alarms(), func(a alarm.Alarm) bool { return a.Subject == "source/test" && strings.Contains(a.Text, text) })
	})
}

func (n *testNode) wantNoTrouble() {
	n.t.Helper()
	if s := n.awaitRecords(0); s.LastError != "" || len(n.Alarms()) > 0 {
		n.t.Errorf("got status %+v and alarms %v", s, n.Alarms())
	}
}

// checkpoint stops the source and returns its checkpoint.
func (n *testNode) checkpoint() string {
	n.t.Helper()
	n.disown()
	return n.docs.Texts(n.t.Context(), "checkpoints")["test"]
}

// result lets a test unwrap a value: try(f()).must(t).
type result[T any] struct {
	value T
	err   error
}

func try[T any](value T, err error) result[T] { return result[T]{value, err} }

func (r result[T]) must(t *testing.T) T {
	t.Helper()
	noError(t, r.err)
	return r.value
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// disown stops the connector as a change of leader does.
func (n *testNode) disown() {
	n.t.Helper()
	n.owns.Store(false)
	n.await("the connector stops", func(s v1.ConnectorStatus) bool { return s.State == "" })
}

func startKafka(t *testing.T, opts ...kfake.Opt) (*kfake.Cluster, v1.ConnectorConfig) {
	c, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(1), kfake.SeedTopics(1, "readings")}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c, v1.ConnectorConfig{Type: v1.ConnectorKafka, Servers: c.ListenAddrs(), Topic: "readings"}
}

func kafkaClient(t *testing.T, c *kfake.Cluster, opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(c.ListenAddrs()...), kgo.DefaultProduceTopic("readings"), kgo.ProducerBatchMaxBytes(8<<20))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

func produce(t *testing.T, cl *kgo.Client, records ...*kgo.Record) {
	t.Helper()
	if err := cl.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func createStream(t *testing.T, js jetstream.JetStream) jetstream.Stream {
	t.Helper()
	s, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "PLANT", Subjects: []string{"plant.>"}})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// selfSigned returns a certificate for 127.0.0.1 that serves as CA, server and client.
func selfSigned(t *testing.T) (cert, key string) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	template.Subject.CommonName = "test"
	der, err := x509.CreateCertificate(rand.Reader, template, template, &private.PublicKey, private)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, _ := x509.MarshalPKCS8PrivateKey(private)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}))
}
