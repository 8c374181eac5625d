package backlog

import (
	"strings"
	"testing"
)

func TestDiskRaisesAnAlarmAt85Percent(t *testing.T) {
	for _, c := range []struct {
		free, capacity int64
		want           string
	}{{160, 1000, ""}, {159, 1000, "85%"}, {150, 1000, "85%"}, {0, 1000, "100%"}, {-1, -1, ""}} {
		if got := UsageAlarm(c.free, c.capacity); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%d of %d bytes free: got %q, want %q", c.free, c.capacity, got, c.want)
		}
	}
}
