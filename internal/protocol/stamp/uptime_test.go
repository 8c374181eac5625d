package stamp

import (
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestMillisecondsSinceBootStayWithoutAClock(t *testing.T) {
	const second, boot = 1_000_000, 1_769_000_000 * 1_000_000
	var s Stamper
	send := func(device string, timestamp, received int64) telemetry.Message {
		msgs := []telemetry.Message{{Device: device, Time: timestamp, Received: received}}
		s.Stamp(&telemetry.Publish{}, msgs)
		return msgs[0]
	}
	for seconds := int64(3600); seconds < 10*86400; seconds += 3600 {
		if m := send("d", 1000*seconds*second, boot+seconds*second); !m.ClockUnset || m.Time != m.Received {
			t.Fatalf("after %d hours, the reading has the time %d, want %d", seconds/3600, m.Time, m.Received)
		}
	}
	const now, backlog, longAgo = boot + 11*86400*second, boot, 200_000_000 * second
	if m := send("d", backlog, now); m.ClockUnset || m.Time != backlog {
		t.Errorf("a real time has become %d", m.Time)
	}
	if m := send("other", longAgo, now); !m.ClockUnset || m.Time < now {
		t.Errorf("a counter that this node has not followed has the time %d", m.Time)
	}
}
