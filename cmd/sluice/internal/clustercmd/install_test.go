package clustercmd

import (
	"fmt"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/internal/auth/nodecert"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestEnvNamesTheEndpointOrAllNodes(t *testing.T) {
	for endpoint, want := range map[string]string{
		"":           "https://n0.example:8080,https://n1.example:8080",
		"lb.example": "https://lb.example:8080",
	} {
		dir := t.TempDir()
		offline, err := nodecert.OpenOffline(dir, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		offline.Endpoint = endpoint
		for _, id := range []telemetry.NodeID{"n0", "n1"} {
			config := fmt.Sprintf("{node: {data: d}, http: {advertise: '%s.example:8080'}}", id)
			if _, err := offline.Node(id, nil, time.Hour, map[string]string{"sluice.yaml": config}); err != nil {
				t.Fatal(err)
			}
		}
		machines, err := readMachines(dir)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := apiAddresses(machines); got != want {
			t.Errorf("endpoint %q: got %q, %v, want %q", endpoint, got, err, want)
		}
	}
}

func TestEnvHasOneURLForOtherPrograms(t *testing.T) {
	const rest = "export SLUICE_API_CA='ca.pem'\nexport SLUICE_TOKEN=t\n"
	for addresses, want := range map[string]string{
		"https://lb:1":            "export SLUICE_API='https://lb:1'\n" + rest,
		"https://a:1,https://b:1": "export SLUICE_API='https://a:1'\n" + rest + "export SLUICE_API_NODES='https://a:1,https://b:1'\n",
	} {
		if got := envText(connect.APIFlags{API: addresses, CA: "ca.pem"}, "t"); got != want {
			t.Errorf("%s: got\n%swant\n%s", addresses, got, want)
		}
	}
}
