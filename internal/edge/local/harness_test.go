package local

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"
	"go.uber.org/goleak"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/edgeprop"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	timeout = time.Minute
	reading = `{"sensors":{"t":1}}`
)

// intake parses like the queue. It holds the results while manual is set, and blocks until room is closed.
type intake struct {
	room chan struct{}

	mu        sync.Mutex
	manual    bool
	held      []func()
	override  *telemetry.Result
	publishes []telemetry.Publish
	stored    []string // DEVICE, DEVICE!REASON for a quarantined message, or >TOPIC for a forwarded one
}

func (*intake) Now() int64 { return time.Now().UnixMicro() }

func (in *intake) Publish(ctx context.Context, p *telemetry.Publish, done func(telemetry.Result)) {
	select {
	case <-in.room:
	case <-ctx.Done():
		done(telemetry.Result{Refused: 1, Refusal: telemetry.RefusalQuota, Reason: "full"})
		return
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	var r telemetry.Result
	messages, err := p.Messages(telemetry.NewScanner(), nil)
	if err != nil {
		messages, r = nil, telemetry.Result{Refused: 1, Refusal: telemetry.RefusalDenied, Reason: err.Error()}
	}
	for _, m := range messages {
		if in.stored = append(in.stored, strings.TrimSuffix(m.Device+"!"+m.Reason, "!")); m.Reason == "" {
			r.Applied++
		} else {
			r.Quarantined, r.Reason = r.Quarantined+1, m.Reason
		}
	}
	in.publishes = append(in.publishes, *p)
	if r, in.override = *cmp.Or(in.override, &r), nil; in.manual {
		in.held = append(in.held, func() { done(r) })
	} else {
		done(r)
	}
}

func (*intake) Release(_ string, _ uint16, done func(telemetry.Result)) { done(telemetry.Result{}) }

func (in *intake) Forward(_ context.Context, m *edge.Packet) error {
	entry := ">" + m.Topic
	if slices.Contains(m.UserProperties, [2]string{edgeprop.Mapped, ""}) {
		entry += "(mapped)=" + string(m.Payload)
	}
	in.with(func() { in.stored = append(in.stored, entry) })
	return nil
}

func (in *intake) with(f func()) {
	in.mu.Lock()
	defer in.mu.Unlock()
	f()
}

func (in *intake) count() (n int) {
	in.with(func() { n = len(in.stored) })
	return n
}

func (in *intake) take() (stored string) {
	in.with(func() { stored, in.stored = strings.Join(in.stored, " "), nil })
	return stored
}

type site struct {
	*Server
	t        testing.TB
	in       *intake
	cfg      Config
	mappings map[string]string
	logFile  string
}

func newSite(t testing.TB) *site {
	s := newFullSite(t)
	close(s.in.room)
	return s
}

func newFullSite(t testing.TB) *site {
	const address = "127.0.0.1:0"
	s := &site{t: t, in: &intake{room: make(chan struct{})}, logFile: filepath.Join(t.TempDir(), "log")}
	s.cfg = Config{MQTT: MQTTConfig{Listen: address, Forward: []string{"up/#"}}, HTTP: HTTPConfig{Listen: address}, Clients: []Client{
		{Username: "p-1", Password: "secret", Topics: []string{"meter/#"}, Subscribe: []string{"news"}},
		{Username: "p-2", Password: "secret"},
		{Username: "admin", Password: "secret", Devices: []string{"*"}, Topics: []string{"#"}},
	}}
	s.mappings = map[string]string{"m": "rules:\n- topic: meter/{device}\n  payload: json\n- topic: spBv1.0/#\n  payload: sparkplug\n"}
	log, err := os.Create(s.logFile)
	s.must(err)
	s.Server = New(slog.New(slog.NewTextHandler(log, nil)), Deps{Site: "plant", Dir: t.TempDir(), Intake: s.in})
	t.Cleanup(func() {
		s.Close()
		log.Close()
		if b := s.broker; b.queuedBytes+b.subscriptions+len(b.latest)+b.mochi.Clients.Len() != 0 || !b.inbound.TryAcquire(inboundBytesMax) {
			t.Errorf("leak: %d queued bytes, %d subscriptions, %d clients, or inbound bytes", b.queuedBytes, b.subscriptions, b.mochi.Clients.Len())
		}
	})
	s.must(s.configure())
	return s
}

func (s *site) configure() error { return s.Configure(s.cfg, edgeproto.Devices{"p-*"}, s.mappings) }

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) equal(got, want any) {
	s.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		s.t.Fatalf("got %v, want %v", got, want)
	}
}

func (s *site) contains(got any, want string) {
	s.t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		s.t.Fatalf("%q is missing from %v", want, got)
	}
}

func (s *site) log() string {
	text, _ := os.ReadFile(s.logFile)
	return string(text)
}

func (s *site) await(ok func() bool) {
	s.t.Helper()
	for deadline := time.Now().Add(timeout); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			s.t.Fatalf("timeout; log:\n%s", s.log())
		}
	}
}

func (s *site) awaitBroker(ok func(*broker) bool) {
	s.t.Helper()
	s.await(func() bool {
		s.broker.mu.Lock()
		defer s.broker.mu.Unlock()
		return ok(s.broker)
	})
}

// client sends and receives single packets.
type client struct {
	*site
	codec   *mqtt.Client
	socket  net.Conn
	connack packets.Packet
}

type option = func(*packets.Packet)

func v311(pk *packets.Packet)     { pk.ProtocolVersion = 4 }
func retained(pk *packets.Packet) { pk.FixedHeader.Retain = true }
func resent(pk *packets.Packet)   { pk.FixedHeader.Dup = true }

func persistent(pk *packets.Packet) {
	pk.Connect.Clean, pk.Properties.SessionExpiryInterval, pk.Properties.SessionExpiryIntervalFlag = false, 3600, true
}

func password(text string) option {
	return func(pk *packets.Packet) { pk.Connect.Password = []byte(text) }
}

func will(topic, payload string) option {
	return func(pk *packets.Packet) {
		pk.Connect.WillFlag, pk.Connect.WillTopic, pk.Connect.WillPayload = true, topic, []byte(payload)
	}
}

var codecs = mqtt.New(&mqtt.Options{Capabilities: &mqtt.Capabilities{}})

func (s *site) connect(username, id string, options ...option) *client {
	s.t.Helper()
	socket, err := net.Dial("tcp", s.Addr("mqtt.listen"))
	s.must(err)
	return s.connectOver(socket, username, id, options...)
}

func (s *site) connectOver(socket net.Conn, username, id string, options ...option) *client {
	s.t.Helper()
	s.t.Cleanup(func() { socket.Close() })
	socket.SetDeadline(time.Now().Add(timeout))
	pk := packets.Packet{ProtocolVersion: 5, Connect: packets.ConnectParams{ProtocolName: []byte("MQTT"), Clean: true, ClientIdentifier: id,
		Username: []byte(username), Password: []byte("secret"), UsernameFlag: username != "", PasswordFlag: username != ""}}
	for _, apply := range options {
		apply(&pk)
	}
	c := &client{site: s, socket: socket, codec: codecs.NewClient(socket, "", id, false)}
	c.codec.Properties.ProtocolVersion = pk.ProtocolVersion
	c.send(packets.Connect, pk)
	c.connack = c.expect(packets.Connack)
	return c
}

func (c *client) send(kind byte, pk packets.Packet) {
	c.t.Helper()
	if pk.FixedHeader.Type = kind; kind == packets.Pubrel || kind == packets.Subscribe || kind == packets.Unsubscribe {
		pk.FixedHeader.Qos = 1
	}
	c.must(c.codec.WritePacket(pk))
}

func (c *client) read() (packets.Packet, error) {
	var header packets.FixedHeader
	if err := c.codec.ReadFixedHeader(&header); err != nil {
		return packets.Packet{}, err
	}
	return c.codec.ReadPacket(&header)
}

func (c *client) expect(kind byte) packets.Packet {
	c.t.Helper()
	for {
		pk, err := c.read()
		if c.must(err); pk.FixedHeader.Type == kind {
			return pk
		} else if pk.FixedHeader.Type != packets.Pingresp {
			c.t.Fatalf("got %s %q, want %s", packets.PacketNames[pk.FixedHeader.Type], pk.TopicName, packets.PacketNames[kind])
		}
	}
}

func (c *client) ping() {
	c.t.Helper()
	c.send(packets.Pingreq, packets.Packet{})
	c.expect(packets.Pingresp)
}

func (c *client) begin(qos byte, id uint16, topic, payload string, options ...option) {
	c.t.Helper()
	pk := packets.Packet{FixedHeader: packets.FixedHeader{Qos: qos}, PacketID: id, TopicName: topic, Payload: []byte(payload)}
	for _, apply := range options {
		apply(&pk)
	}
	c.send(packets.Publish, pk)
}

func (c *client) publish(topic, payload string, options ...option) byte {
	c.t.Helper()
	c.begin(1, 1, topic, payload, options...)
	return c.expect(packets.Puback).ReasonCode
}

func (c *client) subscribe(filter string, qos byte) byte {
	c.t.Helper()
	c.send(packets.Subscribe, packets.Packet{PacketID: 1, Filters: packets.Subscriptions{{Filter: filter, Qos: qos}}})
	return c.expect(packets.Suback).ReasonCodes[0]
}

// receive acknowledges the next message, and returns its topic and payload.
func (c *client) receive() string {
	c.t.Helper()
	pk := c.expect(packets.Publish)
	if pk.FixedHeader.Qos == 1 {
		c.send(packets.Puback, packets.Packet{PacketID: pk.PacketID})
	}
	return pk.TopicName + " " + string(pk.Payload)
}

// leave drops the connection, and waits until the broker has noticed.
func (c *client) leave() {
	c.t.Helper()
	c.socket.Close()
	c.awaitBroker(func(b *broker) bool { return b.sessions[c.codec.ID] == nil || b.sessions[c.codec.ID].conn == nil })
}
