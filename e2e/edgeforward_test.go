package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devedge"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestEdgeForwardsAMappedTopicAndStoresItOnce(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("mosquitto_pub"); err != nil {
		testenv.Missing(t, "mosquitto-clients is not installed: make test-deps installs it")
	}
	c := testcluster.Start(t, edgeNode)
	n := c.Nodes()[0]
	rules := fileWith(t, `rules: [{topic: "devices/{device}/level", payload: number, sensor: level}]`)
	succeeds(t, n, "mapping", "set", "--rules", rules)
	s := startEdge(t, c, "mill", "")
	s.must(s.Configure(fmt.Sprintf("mqtt: {listen: %q, forward: [devices/+/level]}\nmappings: [%q]", s.MQTT, rules)))
	s.restart()

	const topic = "devices/mill-1/level"
	host, port, _ := strings.Cut(s.MQTT, ":")
	s.must(exec.CommandContext(t.Context(), "mosquitto_pub", "-h", host, "-p", port, "-q", "1", "-r", "-t", topic, "-m", "21").Run())
	s.await(devedge.Drained)
	wants(t, "the subscriber", subscribed(t, n, "-t", topic, "-C", "1"), "21")
	if stored, err := readings(t.Context(), n, "mill-1"); err != nil || len(stored) != 1 {
		t.Errorf("got the readings %v and the error %v, want one reading", stored, err)
	}
}
