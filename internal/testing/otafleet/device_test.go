package otafleet

import (
	"bytes"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
)

// firstReport accepts a connection, and closes it without acknowledging its first report.
func firstReport(t *testing.T, listener net.Listener) []byte {
	t.Helper()
	conn, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for {
		packet, err := packets.ReadPacket(conn)
		if err != nil {
			t.Fatal(err)
		}
		switch content := packet.Content.(type) {
		case *packets.Connect:
			_, err = packets.NewControlPacket(packets.CONNACK).WriteTo(conn)
		case *packets.Subscribe:
			suback := packets.Suback{PacketID: content.PacketID, Reasons: []byte{1}, Properties: &packets.Properties{}}
			_, err = suback.WriteTo(conn)
		case *packets.Publish:
			if strings.HasSuffix(content.Topic, "/telemetry") {
				return content.Payload
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestDeviceResendsAnUnacknowledgedReportFirst(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	fleet := Start(t.Context(), Config{Model: "pump", Version: "1", Devices: 1, MQTT: []string{listener.Addr().String()}, Every: time.Second})
	defer fleet.Stop()
	defer listener.Close()

	lost := firstReport(t, listener)
	resent := firstReport(t, listener)
	if !bytes.Equal(resent, lost) {
		t.Errorf("the first report after a reconnect begins with %.60s, want %.60s", resent, lost)
	}
}
