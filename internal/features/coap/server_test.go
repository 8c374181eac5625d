package coap

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/plgd-dev/go-coap/v3/message"
	"github.com/plgd-dev/go-coap/v3/message/codes"
	"github.com/plgd-dev/go-coap/v3/udp/coder"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/auth"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/telemetry"
)

var testKey = []byte("0123456789abcdef")

// recorder is a Backend and a Login.
type recorder struct {
	mu     sync.Mutex
	stored []string
	fail   error // once

	commandGate sync.Mutex // delays NextCommand
}

func (r *recorder) LogIn(context.Context, broker.Credentials) (Login, error) { return r, nil }
func (*recorder) WrongKey(string, net.Addr)                                  {}
func (*recorder) Valid() bool                                                { return true }
func (*recorder) Allow(auth.Action, string) bool                             { return true }
func (*recorder) Unread(string, []byte)                                      {}
func (*recorder) Close()                                                     {}

func (*recorder) SharedKey(_ context.Context, identity string, _ net.Addr) (string, []byte, error) {
	return identity, testKey, nil
}

func (r *recorder) NextCommand(context.Context, string, func(auth.Action, string) bool) (*commandstate.Command, time.Duration, error) {
	r.commandGate.Lock()
	defer r.commandGate.Unlock()
	return &commandstate.Command{Spec: &commandstate.Spec{ID: "c", Payload: bytes.Repeat([]byte("x"), 3000)}}, time.Minute, nil
}

func (r *recorder) Post(ctx context.Context, p *telemetry.Publish) (err error) {
	if string(p.Payload) == "stall" {
		<-ctx.Done()
		return ctx.Err()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err, r.fail = r.fail, nil; err == nil {
		r.stored = append(r.stored, string(p.Payload))
	}
	return err
}

func newServer(t testing.TB) (*Server, *recorder) {
	r := &recorder{}
	s := New(slog.New(slog.DiscardHandler), nil, Config{PayloadBytesMax: 4096, SessionsMax: 100_000}, r)
	t.Cleanup(func() { _ = s.Close() })
	return s, r
}

const telemetryPath = "devices/d/telemetry"

// build takes options as pairs of ID and value.
func build(code codes.Code, id int, path, payload string, options ...message.OptionID) []byte {
	var r response
	for level := range strings.SplitSeq(path, "/") {
		r.options = append(r.options, message.Option{ID: message.URIPath, Value: []byte(level)})
	}
	for pair := range slices.Chunk(options, 2) {
		r.with(pair[0], uint32(pair[1]))
	}
	return encode(message.Message{Code: code, MessageID: int32(id), Options: r.options, Payload: []byte(payload)})
}

func parse(t testing.TB, reply []byte) message.Message {
	t.Helper()
	m := message.Message{Options: make(message.Options, 0, optionsMax)}
	if _, err := coder.DefaultCoder.Decode(reply, &m); err != nil && reply != nil {
		t.Fatalf("reply %x: %v", reply, err)
	}
	return m
}

// exchange sends from an unverified address. No reply is an empty message.
func exchange(t *testing.T, s *Server, data []byte) message.Message {
	t.Helper()
	replies := make(chan []byte, 1)
	s.receive(&peer{finish: func(b []byte) { replies <- b }}, data)
	reply := <-replies
	if len(reply) > 3*len(data) {
		t.Fatalf("%d bytes in reply to %x", len(reply), data)
	}
	return parse(t, reply)
}

func TestInvalidRequestsGetTheCause(t *testing.T) {
	s, r := newServer(t)
	for _, c := range []struct {
		request []byte
		code    codes.Code
		cause   string
	}{
		{build(codes.POST, 1, "devices/d/telemetri", "{}"), codes.NotFound, "/devices/ID/telemetry"},
		{build(codes.GET, 1, telemetryPath, ""), codes.MethodNotAllowed, "POST"},
		{build(codes.POST, 1, "devices/#/telemetry", "{}"), codes.BadRequest, "device id"},
		{build(codes.POST, 1, telemetryPath, ""), codes.BadRequest, "empty"},
		{build(codes.POST, 1, telemetryPath, "\xa1"), codes.BadRequest, "CBOR"},
		{build(codes.POST, 1, telemetryPath, "{}", message.ContentFormat, 110), codes.BadRequest, "SenML"},
		{build(codes.POST, 1, telemetryPath, "<a/>", message.ContentFormat, 41), codes.UnsupportedMediaType, "JSON"},
		{build(codes.POST, 1, telemetryPath, "{}", 2049, 1), codes.BadOption, "2049"},
		{build(codes.POST, 1, telemetryPath, "{}", message.Size1, 5000), codes.RequestEntityTooLarge, "4096"},
		{build(codes.POST, 1, telemetryPath, "{}", message.Block1, 0x10), codes.RequestEntityIncomplete, "block 0"},
	} {
		if got := exchange(t, s, c.request); got.Code != c.code || !strings.Contains(string(got.Payload), c.cause) {
			t.Errorf("%q: %v %q, want %v with %q", c.request, got.Code, got.Payload, c.code, c.cause)
		}
	}
	if got := exchange(t, s, []byte{0x40, 0, 0, 9}); got.Type != message.Reset || got.MessageID != 9 || r.stored != nil {
		t.Errorf("ping: %+v; stored %q", got, r.stored)
	}
}

func TestMutatedRequestsAreNeverAmplified(t *testing.T) {
	s, _ := newServer(t)
	random := rand.New(rand.NewPCG(1, 1))
	seeds := [][]byte{build(codes.GET, 1, "devices/d/commands", "", message.Block2, 6), build(codes.POST, 1, telemetryPath, "\xa1\x61t\xc4\x82\x20\x05", message.Block1, 0)}
	for i := range 20_000 {
		data := bytes.Clone(seeds[i%2])
		data[random.IntN(len(data))] = byte(random.Uint32())
		exchange(t, s, data[:min(len(data), random.IntN(3*len(data)))])
	}
}

func TestBlocksSurviveRepeatsAndAnUnknownOutcome(t *testing.T) {
	s, r := newServer(t)
	first, second := strings.Repeat("a", 32), strings.Repeat("b", 16)
	blocks := [][]byte{
		build(codes.POST, 1, telemetryPath, first, message.Block1, 0x09),
		build(codes.POST, 2, telemetryPath, second, message.Block1, 0x28), // the client halves the size
		build(codes.POST, 3, telemetryPath, "c", message.Block1, 0x30),
	}
	r.fail = errors.New("timeout")
	var got []codes.Code
	for _, i := range []int{0, 1, 0, 2, 2, 2} {
		got = append(got, exchange(t, s, blocks[i]).Code)
	}
	exchange(t, s, build(codes.POST, 3, telemetryPath, "same message ID"))
	if !slices.Equal(got, []codes.Code{codes.Continue, codes.Continue, codes.Continue, codes.Empty, codes.Changed, codes.Changed}) ||
		!slices.Equal(r.stored, []string{first + second + "c", "same message ID"}) {
		t.Errorf("responses %v, stored %q", got, r.stored)
	}
}

func TestCBORValuesThatJSONLacks(t *testing.T) {
	s, r := newServer(t)
	body, _ := cbor.Marshal(map[any]any{"timestamp": cbor.Tag{Number: 1, Content: 1767225600}, 7: math.NaN(), "t": cbor.Tag{Number: 4, Content: []int{-1, 215}}})
	exchange(t, s, build(codes.POST, 1, telemetryPath, string(body)))
	if want := fmt.Sprintf(`{"7":null,"t":215e-1,"timestamp":%q}`, time.Unix(1767225600, 0).Format(time.RFC3339)); !slices.Equal(r.stored, []string{want}) {
		t.Errorf("stored %q, want %s", r.stored, want)
	}
}

func TestFloodingPeerCostsOnlyItself(t *testing.T) {
	s, _ := newServer(t)
	refused := 0
	for i := range 20_000 {
		s.receive(&peer{id: peerID{session: 1}, finish: func(b []byte) {
			if b != nil && parse(t, b).Code == codes.TooManyRequests {
				refused++
			}
		}}, build(codes.POST, i, telemetryPath, "stall"))
	}
	if got := exchange(t, s, build(codes.POST, 1, telemetryPath, "{}")); got.Code != codes.Changed || refused != 20_000-peerRequestsMax {
		t.Errorf("another peer gets %v; %d refused", got.Code, refused)
	}
}

func roundTrip(t testing.TB, conn net.Conn, request []byte) message.Message {
	t.Helper()
	reply := make([]byte, 2048)
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	_, _ = conn.Write(request)
	n, err := conn.Read(reply)
	if err != nil {
		t.Fatal(err)
	}
	return parse(t, reply[:n])
}

func TestReplyComesFromTheAddressOfTheRequest(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("requires Linux")
	}
	s, _ := newServer(t)
	address, err := s.Listen("0.0.0.0:0", false)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := net.DialUDP("udp", nil, &net.UDPAddr{IP: net.IPv4(127, 0, 0, 2), Port: address.(*net.UDPAddr).Port})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if got := roundTrip(t, conn, build(codes.POST, 1, telemetryPath, "{}")); got.Code != codes.Changed {
		t.Error(got)
	}
}

func TestOnlyAKeyIdentifiesAMessageAcrossSessions(t *testing.T) {
	for query, same := range map[string]bool{"": false, "key=7": true} {
		number := func(session uint64) uint64 {
			r := &request{peer: &peer{id: peerID{session: session}}}
			r.Options = message.Options{{ID: message.URIQuery, Value: []byte(query)}}
			p, _ := new(Server).telemetryPublish(r, []byte("{}"))
			return p.Number
		}
		if got := number(1) == number(3); got != same {
			t.Errorf("query %q: equal identities: %v, want %v", query, got, same)
		}
	}
}
