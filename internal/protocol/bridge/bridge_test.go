package bridge

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
)

// stored plays a script, and returns the messages that count as new. "@11" connects with that packet ID, "13:a1" retains the
// payload 1 on the topic a, "13:-" is not retained, and "pause" lasts three seconds.
func stored(script string) string {
	var d *Detector
	var out []string
	histories := map[uint64]History{}
	now := time.Unix(1_769_180_400, 0)
	for step := range strings.FieldsSeq(script) {
		number, message, isPublish := strings.Cut(strings.TrimPrefix(step, "@"), ":")
		id, _ := strconv.Atoi(number)
		switch {
		case step == "pause":
			now = now.Add(3 * time.Second)
		case !isPublish:
			d = NewDetector("bridge")
			d.Subscribed(uint16(id), now)
		default:
			header := packets.FixedHeader{Retain: message != "-", Qos: byte(min(id, 1))}
			m := d.Publish(&packets.Packet{FixedHeader: header, PacketID: uint16(id), TopicName: message[:1], Payload: []byte(message[1:])}, now)
			d.Answered(now)
			if m == nil {
				continue
			}
			if h := histories[m.Topic]; !h.IsReplay(m, now.UnixMicro(), false) {
				h.Record(m, now.UnixMicro())
				histories[m.Topic] = h
				out = append(out, message)
			}
		}
	}
	return strings.Join(out, " ")
}

func TestOnlyReplaysAreSkipped(t *testing.T) {
	for _, c := range []struct{ name, script, want string }{
		{"two copies", "@1 2:a1 3:b2 @6 7:a1 8:b2 4:a1 5:b2", "a1 b2"},
		{"failed attempts", "@1 2:a1 @6 3:a1 4:a1 7:a1 5:a1", "a1"},
		{"QoS 0", "@1 0:a1 0:b2 @3 0:a1 0:- 0:b2 0:a1", "a1 b2 a1"},
		{"changed without a queue", "@1 2:a1 @5 6:a2", "a1 a2"},
		{"changed and back", "@1 2:a1 @6 3:a2 4:a1 7:a1 5:a1", "a1 a2 a1"},
		{"live right after the replay", "@1 2:a7 @4 5:a7 3:a7 6:a7 7:a7", "a7 a7 a7"},
		{"steady during the outage", "@1 2:a7 3:a7 @7 4:a7 5:a7 8:a7 6:a7", "a7 a7 a7 a7"},
		{"live overtakes a copy", "@1 2:a1 @4 5:a1 6:a2 3:a1", "a1 a2"},
		{"no replay, idle", "@1 2:a7 @4 pause 5:a7", "a7 a7"},
		{"no replay, busy", "@1 2:a7 @4 5:- 6:a7", "a7 a7"},
		{"restart without persistence", "@1 2:a7 3:a7 @1 2:a7", "a7 a7 a7"},
		{"IDs wrap", "@65532 65533:a1 @65535 1:a1 65534:a1 2:a1", "a1 a1"},
		{"long outage", "@1 2:a1 @50000 3:a1 4:a1 5:a1 50001:a1 50002:a1", "a1 a1"},
	} {
		if got := stored(c.script); got != c.want {
			t.Errorf("%s: %s stores %q, want %q", c.name, c.script, got, c.want)
		}
	}
}
