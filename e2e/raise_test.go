package e2e

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// killWhenLogged kills the nodes as soon as their logs contain one more line with a text.
func killWhenLogged(t *testing.T, dir, text string, start func() []*devcluster.Node) {
	t.Helper()
	count := func() (n int) {
		logs, _ := filepath.Glob(filepath.Join(dir, "n*.log"))
		for _, name := range logs {
			log, _ := os.ReadFile(name)
			n += strings.Count(string(log), text)
		}
		return n
	}
	before := count()
	nodes := start()
	// The raise takes milliseconds, which testenv.Eventually would miss.
	for deadline := time.Now().Add(3 * time.Minute); count() == before; time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("no node has logged %q", text)
		}
	}
	for _, n := range nodes {
		if err := n.Kill(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRaiseSurvivesAnAbsentNodeKillsAndAResize(t *testing.T) {
	t.Parallel()
	for _, revision := range []string{"4e0a2cd", "ff909a1", "5e953d6", "3aab252", "49141f5", "fb0d371"} { // the releases before 1.3
		t.Run(revision, func(t *testing.T) {
			t.Parallel()
			r := unpackRelease(t, "testdata/releases/"+revision+".tar.xz")
			c := testcluster.Start(t, r.open, func(o *devcluster.Options) {
				o.Nodes = 1
				o.Standby = true
			})
			add := func(zone string) []*devcluster.Node {
				if _, err := c.Add(zone); err != nil {
					t.Fatal(err)
				}
				return c.Nodes()
			}
			restart := func() []*devcluster.Node {
				for _, n := range c.Nodes() {
					if err := n.Start(); err != nil {
						t.Fatal(err)
					}
				}
				return c.Nodes()
			}
			killWhenLogged(t, r.dir, "raising the feature level", func() []*devcluster.Node { return add("b") })
			killWhenLogged(t, r.dir, "leading shard", restart) // before or after its feature entries
			for _, n := range restart() {
				testenv.Eventually(t, n.ID+" answers queries", func() error {
					_, err := readings(t.Context(), n, "press-0")
					return err
				})
			}
			awaitReleaseReadings(t, c.Nodes())
			if st, err := status(t, c.Nodes()...); err != nil || st.FeatureLevel != feature.Minimum {
				t.Fatalf("without n2, the level is %d, want %d: %v", st.FeatureLevel, feature.Minimum, err)
			}

			nodes := add("c")
			testcluster.Settle(t, c)
			succeeds(t, nodes[2], "shards", "resize", "2")
			wantRelease(t, r.level, feature.Minimum, []*devcluster.Node{nodes[2], nodes[0]})
		})
	}
}

func TestRuleOfVersion10WithholdsChangedActionsUntilItIsSaved(t *testing.T) {
	t.Parallel()
	r := unpackRelease(t, "testdata/releases/3aab252.tar.xz")
	n := testcluster.Start(t, r.open).Nodes()[0]
	o := operatorAt{t: t, node: n}
	const save = "rule set dear price>30 --on-open-command stop"
	o.run(0, "", save)
	o.run(0, "", "cluster upgrade")

	// Version 1.0 acted on tomorrow's price. The clocks of the nodes are behind that of the test.
	forecast := func(device string) {
		post(t, n, fmt.Sprintf(`{"device_id":%q,"sensors":{"price":10}}`, device))
		post(t, n, fmt.Sprintf(`{"device_id":%q,"timestamp":%d,"sensors":{"price":40}}`, device, time.Now().Add(24*time.Hour).Unix()))
	}
	alarmed := func() (bool, error) {
		st, err := status(t, n)
		return slices.ContainsFunc(st.AlarmDetails, func(a v1.Alarm) bool {
			return a.Code == "rule_action_withheld" && a.Severity == "critical"
		}), err
	}
	round := 0
	testenv.Eventually(t, "the converted rule raises a critical alarm", func() error {
		round++
		forecast(fmt.Sprintf("heater-%d", round))
		raised, err := alarmed()
		return cmp.Or(err, testenv.Expect(raised))
	})
	post(t, n, `{"device_id":"pump","sensors":{"price":40}}`)
	eventuallyPrints(t, n, "command list pump", "stop")

	o.run(0, "", save)
	forecast("boiler")
	testenv.Eventually(t, "saving the rule ends the alarm", func() error {
		raised, err := alarmed()
		return cmp.Or(err, testenv.Expect(!raised))
	})
	post(t, n, `{"device_id":"boiler","sensors":{"price":40}}`)
	eventuallyPrints(t, n, "command list boiler", "stop")
}
