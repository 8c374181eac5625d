package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func lorawanWebhooks(t *testing.T, n *devcluster.Node) {
	token := stdoutOf(t, n, "token", "create", "lorawan", "--role", "telemetry")
	status := func(path, body string) int {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, n.URL()+"/topics/"+path, strings.NewReader(body))
		request.Header.Set("Authorization", "Bearer "+token)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		return response.StatusCode
	}
	const ttn = `{"end_device_ids":{"device_id":"barn","application_ids":{"application_id":"farm"}},"received_at":"2026-01-23T15:30:00Z",`
	const chirpstack = `{"deviceInfo":{"devEui":"0102"},"time":"2026-01-23T15:30:00+00:00",`
	const decoded = `{"t":5,"history":[{"timestamp":1769180400,"t":4}]}`
	testenv.Eventually(t, "an unmapped webhook is refused", func() bool { return status("ttn-webhook", "{}") == http.StatusForbidden })
	succeeds(t, n, "mapping", "set", "--ready", "ttn")
	succeeds(t, n, "mapping", "set", "--ready", "chirpstack")
	for _, event := range [][2]string{
		{"ttn-webhook", ttn + `"join_accept":{}}`},
		{"ttn-webhook", ttn + `"uplink_message":{"decoded_payload":` + decoded + `,"rx_metadata":[{"rssi":-90},{"rssi":-60}]}}`},
		{"chirpstack-webhook?event=join", chirpstack + `"devAddr":"01"}`},
		{"chirpstack-webhook?event=txack", chirpstack + `"downlinkId":7}`},
		{"chirpstack-webhook?event=status", chirpstack + `"margin":7}`},
		{"chirpstack-webhook?event=up", chirpstack + `"object":` + decoded + `,"rxInfo":[{"rssi":-90},{"rssi":-60}]}`},
	} {
		for range 2 {
			testenv.Eventually(t, event[1]+" is accepted", func() bool { return status(event[0], event[1]) == http.StatusOK })
		}
	}
	wantReadingCount(t, n, "farm:barn", 3)
	wantReadingCount(t, n, "0102", 4)
	if listed := succeeds(t, n, "quarantine", "list", "--json"); strings.Contains(listed, "webhook") {
		t.Errorf("events are quarantined: %s", listed)
	}
}

func TestImportedUplinkIsOneRow(t *testing.T) {
	t.Parallel()
	var lines []byte
	for minute := range 3 {
		lines = fmt.Appendf(lines, `{"result":{"end_device_ids":{"device_id":"barn"},"received_at":%q,"uplink_message":{"decoded_payload":{"rain":%d.5},`+
			`"rx_metadata":[{"time":%[1]q,"rssi":-99},{"time":%[1]q,"rssi":-61}]}}}`+"\n", fmt.Sprintf("2026-01-23T15:0%d:00Z", minute), minute)
	}
	file := filepath.Join(t.TempDir(), "uplinks.ndjson")
	if err := os.WriteFile(file, lines, 0o600); err != nil {
		t.Fatal(err)
	}
	out, stderr, _ := try(t, "import", "--dry-run", file)
	wants(t, "import", out+stderr, "3 messages with 6 readings")
	scores, _, _ := try(t, "detect", "--scores", file)
	wants(t, "the best signal", scores, "-61")
}
