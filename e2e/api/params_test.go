package api_test

import (
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/httpapi"
)

func TestTimeParametersAcceptDates(t *testing.T) {
	n := start(t, httpapi.Config{})
	pumps(t, n) // at 2026-01-23T15:24:46Z, which is 24 January in Tokyo
	for query, found := range map[string]bool{
		"from=2026-01-23&to=2026-01-24": true, "from=2026-01-24": false, "to=2026-01-23": false,
		"from=2026-01-23T15:24&to=2026-01-23+15:24:46.5": true, "from=2026-01-23+15:25": false,
		"from=2026-01-24&step=1d&tz=Asia/Tokyo": true, "to=2026-01-24&step=1d&tz=Asia/Tokyo": false,
	} {
		if r := n.get("/api/v1/devices/pump-1/readings?" + query); r.status != 200 || strings.Contains(r.body, "level") != found {
			t.Errorf("%s: got %d %s, want readings: %v", query, r.status, r.body, found)
		}
	}
}
