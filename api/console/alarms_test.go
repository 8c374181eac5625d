package console

import (
	"testing"

	"github.com/sluice-iot/sluice/api"
)

func TestCurrentAndOlderAlarmWordingLinksToTheSameRunbook(t *testing.T) {
	for page, texts := range map[string][]string{
		"runbooks/disk-filling.md": {
			"node n0: rejecting telemetry because most nodes have no space for the log",
			"node n0: it refuses telemetry, because most of the nodes have no room for the log",
		},
		"runbooks/certificate-expiring.md": {
			"node n0: mqtt.tls: n0.pem expired at 2026-01-23 15:00 UTC: renew it",
			"node n0: mqtt.tls: n0.pem has expired at 2026-01-23 15:00 UTC: renew it",
		},
		"runbooks/backlog-growing.md": {
			"the log of n0 uses 91 % of its disk budget: new messages are rejected",
			"the log of n0 takes 91 % of its disk budget: it refuses what is new",
		},
	} {
		for _, text := range texts {
			if got := alarmsOf(&api.Status{Alarms: []string{text}}); len(got) != 1 || got[0].Page != page {
				t.Errorf("%q: got %+v, want %s", text, got, page)
			}
		}
	}
}
