package e2e

import (
	"fmt"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// makeAlerting leaves a closed alert of a device that has moved since, and the window of a change.
func makeAlerting(t *testing.T, n *devcluster.Node) {
	t.Helper()
	const rule = `{"condition":"change(brine, 20d) > attributes.step","schedule":"Mon-Sun","time_zone":"Europe/Oslo"}`
	wants(t, "rule", shadowHTTP(t, n, "PUT", "/api/v1/rules/rising", rule), "HTTP 200")
	succeeds(t, n, "notify", "set", "webhook", "by-hall", "--to", "http://127.0.0.1:9/", "--attribute", "hall=none", "--group-by", "hall")
	for _, brine := range []int{10, 20, 11} {
		post(t, n, fmt.Sprintf(`{"device_id":"cooler","sensors":{"brine":%d},"metadata":{"step":5,"hall":"east"}}`, brine))
	}
	post(t, n, `{"device_id":"cooler","sensors":{"brine":14},"metadata":{"hall":"west"}}`)
}

// wantAlerting checks the data of makeAlerting.
func wantAlerting(t *testing.T, n *devcluster.Node) {
	t.Helper()
	eventuallyPrints(t, n, "alert list --attribute hall=east --rule rising --json", `"kind":"rule"`, `"closed":"`, `"value":10`)
	eventuallyPrints(t, n, "notify list", "by-hall")
	post(t, n, `{"device_id":"cooler","sensors":{"brine":17}}`)
	eventuallyPrints(t, n, "alert list --open --rule rising --json", `"hall":"west"`, `"value":7`)
	eventuallyPrints(t, n, "alert ack --all --rule rising", "alerts acknowledged: 1")
	eventuallyPrints(t, n, "alert summary --rule rising", "acknowledged  1")
}
