package memorycap

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"github.com/mochi-mqtt/server/v2/packets"
	"github.com/pion/dtls/v3"
	"github.com/plgd-dev/go-coap/v3/message"
	"github.com/plgd-dev/go-coap/v3/message/codes"
	"github.com/plgd-dev/go-coap/v3/udp/coder"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/node"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// withoutDriver are the listeners of the routes, of authenticated nodes, and of profiles on loopback.
var withoutDriver = []string{"http.listen", "cluster.listen", "debug.listen"}

// listenerKeys returns the configuration keys that open a port.
func listenerKeys(config reflect.Type, prefix string) (keys []string) {
	for field := range config.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		switch key := prefix + name; {
		case field.Type.Kind() == reflect.Struct && name != "":
			keys = append(keys, listenerKeys(field.Type, key+".")...)
		case strings.HasSuffix(name, "listen") && !slices.Contains(withoutDriver, key):
			keys = append(keys, key)
		}
	}
	return keys
}

// openListeners chooses an address for each listener, and returns the environment of the node.
func openListeners(t *testing.T, addresses map[string]string) (environ []string) {
	keys := listenerKeys(reflect.TypeFor[node.Config](), "")
	first, err := devcluster.FreePorts(len(keys))
	if err != nil {
		t.Fatal(err)
	}
	for i, key := range keys {
		addresses[key] = fmt.Sprint("127.0.0.1:", first+i)
		environ = append(environ, "SLUICE_"+strings.ToUpper(strings.ReplaceAll(key, ".", "_"))+"="+addresses[key])
	}
	return environ
}

// drivers returns the function that sends one large payload, for each listener.
func drivers(t *testing.T, n *devcluster.Node) map[string]func(address string, i int) {
	unverified := &tls.Config{InsecureSkipVerify: true} //nolint:gosec // the test has started the server
	key, err := testcluster.Command(t, "device", "register", "d", "--psk", "--api", n.URL()).Output()
	if err != nil {
		t.Fatal(err)
	}
	payload := readings("d")
	overMQTT := func(dial func(address string) (io.ReadWriteCloser, error)) func(string, int) {
		return func(address string, i int) {
			conn, err := dial(address)
			if err != nil {
				t.Errorf("connect to %s: %v", address, err)
				return
			}
			defer conn.Close()
			defer time.AfterFunc(testenv.Timeout, func() { _ = conn.Close() }).Stop()
			_, _ = conn.Write(connectAndPublish(fmt.Sprint("client", i), payload))
			_, _ = io.ReadFull(conn, make([]byte, 8)) // CONNACK and PUBACK, or a refusal
		}
	}
	overCoAP := func(dial func(address string) (net.Conn, error)) func(string, int) {
		return func(address string, _ int) {
			conn, err := dial(address)
			if err != nil {
				t.Errorf("connect to %s: %v", address, err)
				return
			}
			defer conn.Close()
			_ = conn.SetDeadline(time.Now().Add(10 * holdFor))
			sendBlocks(conn, payload)
		}
	}
	overTLS := overMQTT(func(address string) (io.ReadWriteCloser, error) { return tls.Dial("tcp", address, unverified) })
	overWebSocket := func(scheme string) func(string, int) {
		return overMQTT(func(address string) (io.ReadWriteCloser, error) {
			dialer := websocket.Dialer{TLSClientConfig: unverified, Subprotocols: []string{"mqtt"}}
			conn, _, err := dialer.Dial(scheme+address+"/mqtt", nil)
			return &messages{Conn: conn}, err
		})
	}
	all := map[string]func(string, int){
		"mqtt.listen":               overMQTT(func(address string) (io.ReadWriteCloser, error) { return net.Dial("tcp", address) }),
		"mqtt.tls.listen":           overTLS,
		"shared.listen":             overTLS,
		"mqtt.websocket.listen":     overWebSocket("ws://"),
		"mqtt.websocket.tls_listen": overWebSocket("wss://"),
		"coap.listen":               overCoAP(func(address string) (net.Conn, error) { return net.Dial("udp", address) }),
		"coap.dtls_listen": overCoAP(func(address string) (net.Conn, error) {
			return dtls.DialWithOptions("udp", net.UDPAddrFromAddrPort(netip.MustParseAddrPort(address)),
				dtls.WithPSK(func([]byte) ([]byte, error) { return bytes.TrimSpace(key), nil }),
				dtls.WithPSKIdentityHint([]byte("d")),
				dtls.WithCipherSuites(dtls.TLS_PSK_WITH_AES_128_CCM_8),
			)
		}),
	}
	for _, key := range listenerKeys(reflect.TypeFor[node.Config](), "") {
		if all[key] == nil {
			t.Fatalf("the listener %s has no driver", key)
		}
	}
	return all
}

func connectAndPublish(client string, payload []byte) []byte {
	connect := packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Connect}, ProtocolVersion: 4}
	connect.Connect = packets.ConnectParams{ProtocolName: []byte("MQTT"), ClientIdentifier: client, Clean: true}
	publish := packets.Packet{
		FixedHeader: packets.FixedHeader{Type: packets.Publish, Qos: 1}, ProtocolVersion: 4,
		PacketID: 1, TopicName: "devices/d/telemetry", Payload: payload,
	}
	var b bytes.Buffer
	_ = connect.ConnectEncode(&b)
	_ = publish.PublishEncode(&b)
	return b.Bytes()
}

// messages is a WebSocket as a stream. Its reader needs a buffer for a whole message.
type messages struct{ *websocket.Conn }

func (m *messages) Write(p []byte) (int, error) {
	return len(p), m.WriteMessage(websocket.BinaryMessage, p)
}

func (m *messages) Read(p []byte) (int, error) {
	_, data, err := m.ReadMessage()
	return copy(p, data), err
}

// sendBlocks sends a block-wise POST without its last block, until the node stops asking for more.
func sendBlocks(conn net.Conn, payload []byte) {
	const blockBytes, moreOfThatSize = 1024, 0x0e
	buffer := make([]byte, 2*blockBytes)
	for i := range len(payload) / blockBytes {
		m := message.Message{Code: codes.POST, Type: message.Confirmable, MessageID: int32(i), Payload: payload[i*blockBytes:][:blockBytes]}
		m.Options, _, _ = m.Options.SetPath(make([]byte, 64), "devices/d/telemetry")
		m.Options, _, _ = m.Options.SetUint32(make([]byte, 4), message.Block1, uint32(i<<4|moreOfThatSize))
		n, _ := coder.DefaultCoder.Encode(m, buffer)
		_, _ = conn.Write(buffer[:n])
		if n, _ = conn.Read(buffer); n < 2 || codes.Code(buffer[1]) != codes.Continue {
			return
		}
	}
}
