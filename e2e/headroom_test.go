package e2e

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestHeadroomShowsTheLimitAndTheLossOfAZone(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, withShards(1), merging, func(o *devcluster.Options) { o.Environ = append(o.Environ, "SLUICE_MQTT_CONNECTIONS_MAX=20") })
	n := c.Nodes()[1]
	shows := func(name string, want float64) bool {
		got := metric(t, n, fmt.Sprintf(`sluice_node_%s_ratio{resource="connections"}`, name))
		return math.Abs(got-want) < 0.001
	}
	_, err := bench.Run(t.Context(), bench.Load{Addrs: []string{n.MQTT}, Connections: 12, Window: 1, Duration: time.Second, Around: func(func()) error {
		testenv.Eventually(t, "12 of 20 connections count", func() bool { return shows("headroom", 0.4) && shows("zone_loss_headroom", 0.1) })
		testenv.Eventually(t, "another node's status has the headroom", func() error {
			out, _ := testcluster.Command(t, "status", "--api", "http://"+c.Nodes()[0].HTTP).Output()
			_, line, _ := strings.Cut(string(out), "\nheadroom ")
			var percent int
			_, err := fmt.Sscan(line, &percent)
			if err != nil {
				return err
			}
			return testenv.Expect(percent <= 40 && strings.Contains(line, "after the loss of a zone")) // a busy machine's CPU may be scarcer
		})
		return nil
	}})
	if err != nil {
		t.Fatal(err)
	}
}
