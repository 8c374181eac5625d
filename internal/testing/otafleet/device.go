package otafleet

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	"github.com/fxamacker/cbor/v2"

	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/internal/lib/tcp"
)

const (
	history    = 300 // messages that a device has from before it was first connected: more than detectors need to warm up
	patience   = 5 * time.Second
	restart    = 100 * time.Millisecond
	blockBytes = 4096
)

type device struct {
	*Fleet
	id     string
	number int
	rng    *rand.Rand

	version string
	does    Behaviour
	started bool
	sent    int    // since its start
	unacked []byte // the last report, until it is acknowledged

	client  *paho.Client
	answers chan *paho.Publish
	next    chan []byte
}

// live connects again after every restart and every failure.
func (d *device) live(ctx context.Context) {
	for at := d.number; ctx.Err() == nil; at++ {
		_ = d.session(ctx, d.cfg.MQTT[at%len(d.cfg.MQTT)]) // whatever it was, the next node is tried
		select {
		case <-ctx.Done():
		case <-time.After(restart):
		}
	}
}

func (d *device) topic(rest string) string { return "$aws/things/" + d.id + "/" + rest }

func (d *device) session(ctx context.Context, addr string) error {
	conn, err := tcp.Dial(context.Background(), &net.Dialer{Timeout: patience}, addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	answers, next := make(chan *paho.Publish, 64), make(chan []byte, 64)
	d.answers, d.next = answers, next
	d.client = paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(conn), PacketTimeout: patience, OnPublishReceived: []func(paho.PublishReceived) (bool, error){func(r paho.PublishReceived) (bool, error) {
		if strings.HasSuffix(r.Packet.Topic, "/notify-next") {
			next <- r.Packet.Payload
		} else {
			answers <- r.Packet
		}
		return true, nil
	}}})
	if _, err := d.client.Connect(ctx, &paho.Connect{ClientID: d.id, CleanStart: true, KeepAlive: 60}); err != nil {
		return err
	}
	defer func() { _ = d.client.Disconnect(&paho.Disconnect{}) }()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func(lost <-chan struct{}) { // or a publish would wait for its timeout
		<-lost
		cancel()
	}(d.client.Done())
	if _, err := d.client.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: d.topic("jobs/notify-next"), QoS: 1}}}); err != nil {
		return err
	}
	tick := time.NewTicker(d.cfg.Every)
	defer tick.Stop()
	d.next <- nil // a job may have come while it was away
	for err = d.report(ctx); err == nil; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
			err = d.report(ctx)
		case <-d.next:
			err = d.work(ctx)
		}
	}
	return err
}

// report sends the next report, or resends an unacknowledged one. If the device abandoned a report instead, its previous
// node could still store that report after a newer one.
func (d *device) report(ctx context.Context) error {
	if d.unacked == nil {
		d.unacked = d.measure()
	}
	if d.unacked == nil {
		return nil
	}
	if err := d.publish(ctx, "devices/"+d.id+"/telemetry", d.unacked); err != nil {
		return err
	}
	d.unacked = nil
	if !d.started {
		d.started = true
		d.note(func() { d.warm++ })
	}
	return nil
}

// measure returns a message, preceded by the history the first time, or nil if the device is mute. The uptime restarts with every firmware.
func (d *device) measure() []byte {
	if d.does == Mute && d.sent >= 3 {
		return nil
	}
	if d.does == Undo && d.sent >= 16 {
		d.version, d.does, d.sent = d.cfg.Version, Good, 0
	}
	var messages []string
	now := time.Now()
	for age := map[bool]int{false: history}[d.started]; age >= 0; age-- {
		d.sent++
		messages = append(messages, fmt.Sprintf(`{"timestamp":%d,"sensors":{"temperature":%.2f,"uptime":%d},"metadata":{"model":%q,"firmware_version":%q}}`,
			now.Add(-time.Duration(age)*d.cfg.Every).UnixMicro(), 21+0.2*d.rng.NormFloat64()+map[Behaviour]float64{Hot: 15}[d.does], d.sent, d.cfg.Model, d.version))
	}
	return []byte("[" + strings.Join(messages, ",") + "]")
}

func (d *device) publish(ctx context.Context, topic string, payload []byte) error {
	_, err := d.client.Publish(ctx, &paho.Publish{Topic: topic, QoS: 1, Payload: payload})
	return err
}

func (d *device) ask(ctx context.Context, topic string, payload []byte) (*paho.Publish, error) {
	if err := d.publish(ctx, d.topic(topic), payload); err != nil {
		return nil, err
	}
	select {
	case answer := <-d.answers:
		if strings.Contains(answer.Topic, "/rejected") {
			return nil, fmt.Errorf("%s: %s", answer.Topic, answer.Payload)
		}
		return answer, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(patience):
		return nil, errors.New("no answer on " + topic)
	}
}

type document struct {
	manifest.Manifest
	Signature   []byte
	URL, Stream string
}

var errRestart = errors.New("the device restarts")

// work does the next job, if there is one.
func (d *device) work(ctx context.Context) error {
	answer, err := d.ask(ctx, "jobs/start-next", nil)
	if err != nil {
		return err
	}
	var job struct {
		Execution *struct {
			JobID       string
			JobDocument document
		}
	}
	if err := json.Unmarshal(answer.Payload, &job); err != nil || job.Execution == nil {
		return err
	}
	doc, update := &job.Execution.JobDocument, "jobs/"+job.Execution.JobID+"/update"
	if doc.Version == d.version { // it has installed that, and its word was lost
		_, err = d.ask(ctx, update, []byte(`{"status":"SUCCEEDED"}`))
		return err
	}
	file, err := d.download(ctx, doc)
	if err != nil {
		return err
	}
	if sum := sha256.Sum256(file); hex.EncodeToString(sum[:]) != doc.SHA256 || !ed25519.Verify(d.cfg.Key, doc.Statement(), doc.Signature) {
		d.note(func() {
			d.wrong = append(d.wrong, fmt.Sprintf("%s: %d bytes that are not %s", d.id, len(file), doc.Name()))
		})
		_, err = d.ask(ctx, update, []byte(`{"status":"FAILED"}`))
		return err
	}
	d.note(func() { d.installed[d.id] = append(d.installed[d.id], doc.Version) })
	if does, _, _ := bytes.Cut(file, []byte("\n")); Behaviour(does) != Stuck {
		d.version, d.does, d.sent = doc.Version, Behaviour(does), 0
	}
	_, err = d.ask(ctx, update, []byte(`{"status":"SUCCEEDED"}`))
	return errors.Join(errRestart, err)
}

func (d *device) download(ctx context.Context, doc *document) (file []byte, err error) {
	for err == nil && int64(len(file)) < doc.Size {
		var part []byte
		if d.number%2 == 0 {
			part, err = fetchRange(ctx, doc.URL, len(file), 16*blockBytes)
		} else {
			part, err = d.fetchBlock(ctx, doc.Stream, len(file)/blockBytes)
		}
		file = append(file, part...)
	}
	return file, err
}

func fetchRange(ctx context.Context, url string, from, n int) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	req.Close = true
	req.Header.Set("Range", fmt.Sprintf("bytes=%d-%d", from, from+n-1))
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusPartialContent {
		return nil, errors.New(res.Status)
	}
	return io.ReadAll(res.Body)
}

func (d *device) fetchBlock(ctx context.Context, stream string, number int) ([]byte, error) {
	format, marshal, unmarshal := "json", json.Marshal, json.Unmarshal
	if d.number%4 == 1 {
		format, marshal, unmarshal = "cbor", cbor.Marshal, cbor.Unmarshal
	}
	request, _ := marshal(map[string]int{"f": 0, "l": blockBytes, "o": number, "n": 1}) // numbers
	answer, err := d.ask(ctx, "streams/"+stream+"/get/"+format, request)
	if err != nil {
		return nil, err
	}
	var block struct {
		Payload []byte `json:"p"`
	}
	err = unmarshal(answer.Payload, &block)
	return block.Payload, err
}
