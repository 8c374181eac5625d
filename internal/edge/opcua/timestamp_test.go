package opcua

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/sluice-iot/sluice/internal/testing/fieldbustest"
)

func TestChangesKeepTheirOrderWithAFaultyClock(t *testing.T) {
	const none = -1 << 30 // as an input, a time before 2001; as a result, the queue's time
	type seconds [3]int64 // from now
	for name, c := range map[string]struct {
		setting              string
		source, server, want seconds
		problem              string
	}{
		"sound":               {timestampSource, seconds{-9000, -8, -7}, seconds{-3, -2, -1}, seconds{-9000, -8, -7}, ""},
		"stands still":        {timestampSource, seconds{-9, -9, -9}, seconds{-3, -2, -1}, seconds{-9, -2, -1}, clockStopped},
		"both stand still":    {timestampSource, seconds{-9, -9, -9}, seconds{-9, -9, -9}, seconds{-9, none, none}, clockStopped},
		"put back":            {timestampSource, seconds{-3, -3602, -3601}, seconds{-3, -2, -1}, seconds{-3, -2, -1}, clockStopped},
		"without server time": {timestampSource, seconds{-3, -3602, -3601}, seconds{none, none, none}, seconds{-3, none, none}, clockStopped},
		"jumps ahead once":    {timestampSource, seconds{-9, 9000, -2}, seconds{-5, -4, -1}, seconds{-9, -4, -2}, clockAhead},
		"both jump ahead":     {timestampSource, seconds{-9, 9000, 9001}, seconds{-9, 9000, 9001}, seconds{-9, none, none}, clockAhead},
		"server jumps ahead":  {timestampServer, seconds{-9, -8, -7}, seconds{-9, 9000, 9001}, seconds{-9, none, none}, clockAhead},
		"in another zone":     {timestampSource, seconds{-3603, -3602, -3601}, seconds{-3, -2, -1}, seconds{-3603, -3602, -3601}, clockBehind},
		"server":              {timestampServer, seconds{-9, -9, -9}, seconds{-3, -2, -1}, seconds{-3, -2, -1}, ""},
		"agent":               {timestampAgent, seconds{-9, -8, -7}, seconds{-3, -2, -1}, seconds{none, none, none}, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(26 * 365 * 24 * time.Hour)
			after := func(s int64) time.Time { return time.Now().Add(time.Duration(s) * time.Second) }
			client, in := notify(t)
			client.items[0].dater.setting = c.setting
			var changes []*ua.MonitoredItemNotification
			want := []string{"0", "100", "0"}
			for i, value := range []float64{0, 100, 0} {
				v := &ua.DataValue{Value: ua.MustVariant(value), SourceTimestamp: after(c.source[i]), ServerTimestamp: after(c.server[i])}
				changes = append(changes, &ua.MonitoredItemNotification{ClientHandle: 1, Value: v})
				if c.want[i] != none {
					want[i] += fmt.Sprint(" @", after(c.want[i]).UnixMicro())
				}
			}
			client.store(t.Context(), changes)
			if got := in.Series("d/a"); !slices.Equal(got, want) || fieldbustest.HasProblem(client, c.problem) != (c.problem != "") {
				t.Errorf("%s: stored %q with the problems %q, want %q and %q", name, got, client.Problems(), want, c.problem)
			}
		})
	}
}
