package mqtt

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"
)

func TestPacketsMatchMochi(t *testing.T) {
	for _, v := range []Version{V311, V5} {
		encode := func(p packets.Packet, method func(*packets.Packet, *bytes.Buffer) error) []byte {
			var b bytes.Buffer
			p.ProtocolVersion, p.PacketID = byte(v), 258
			if err := method(&p, &b); err != nil {
				t.Fatal(err)
			}
			return b.Bytes()
		}
		payload, filters := strings.Repeat("x", 20000), packets.Subscriptions{{Filter: "a/#", Qos: 1}}
		publish := encode(packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Publish, Qos: 1, Dup: true}, TopicName: "a/b", Payload: []byte(payload)}, (*packets.Packet).PublishEncode)
		login := packets.ConnectParams{ProtocolName: []byte("MQTT"), ClientIdentifier: "c", Clean: true, UsernameFlag: true, Username: []byte("u"), PasswordFlag: true, Password: []byte("p")}
		for _, c := range []struct{ got, want []byte }{
			{v.AppendPublish(nil, 258, "a/b", []byte(payload), true), publish},
			{v.Subscribe(258, "a/#"), encode(packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Subscribe, Qos: 1}, Filters: filters}, (*packets.Packet).SubscribeEncode)},
			{v.Unsubscribe(258, "a/#"), encode(packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Unsubscribe, Qos: 1}, Filters: filters}, (*packets.Packet).UnsubscribeEncode)},
			{v.Connect(Options{ClientID: "c", Clean: true, Username: "u", Password: "p"}), encode(packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Connect}, Connect: login}, (*packets.Packet).ConnectEncode)},
		} {
			if !bytes.Equal(c.got, c.want) {
				t.Errorf("version %d: got % .40x, want % .40x", v, c.got, c.want)
			}
		}
		if got, err := v.Read(bytes.NewReader(publish)); err != nil || !reflect.DeepEqual(got, Packet{Type: Publish, ID: 258, Topic: "a/b", Payload: payload, Dup: true}) {
			t.Errorf("version %d: read %.40v, %v", v, got, err)
		}
	}
}

func TestRequestReportsRefusedAndTruncatedReplies(t *testing.T) {
	for reply, want := range map[string]error{
		"\x20\x03\x01\x00\x00": nil, "\x20\x03\x00\x87\x00": Refusal(0x87), "\x90\x05\x00\x01\x00\x01\x97": Refusal(0x97),
		"\x20\x01\x00": errTruncated, "\x90\x03\x00\x01\x00": errTruncated, "\x32\x03\x00\x09a": errTruncated, "\x30\x04\x00\x01a\x7f": errTruncated,
	} {
		conn := struct {
			io.Reader
			io.Writer
		}{strings.NewReader(reply), io.Discard}
		if _, err := V5.Request(conn, Empty(Pingreq), Type(reply[0]>>4)); !errors.Is(err, want) {
			t.Errorf("reply % x: got %v, want %v", reply, err, want)
		}
	}
}

func TestAppendPublishDoesNotAllocate(t *testing.T) {
	b := make([]byte, 0, 64)
	if n := testing.AllocsPerRun(10, func() { b = V5.AppendPublish(b[:0], 1, "a/b", nil, false) }); n != 0 {
		t.Errorf("%v allocations per publish", n)
	}
}
