package sites

import (
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

func TestOnlyAnOfflineGatewayExplainsASilence(t *testing.T) {
	c := contacts{sent: time.Now()}
	all := directory{"online": {Devices: []string{"a*"}}, "offline": {Devices: []string{"b*"}}, "unused": {Devices: []string{"*"}}}
	watchers := map[string]*watcher{
		"online":  {refreshed: c.sent, connected: 10, last: presence{Heard: 90}},
		"offline": {refreshed: c.sent, record: record{Heard: 50}},
		"unused":  {refreshed: c.sent},
	}
	waiting := []string{"a1", "b1", "orphan"}
	c.findOwners(&all, [][]string{waiting})
	want := []rules.Contact{{Device: "a1", From: 10, To: 90}, {Device: "orphan", To: clock.Micros(c.sent)}}
	if got := c.of(waiting, watchers); !slices.Equal(got, want) {
		t.Errorf("contacts are %v, want %v", got, want)
	}
}
