package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// TestRulesOnReadings goes through docs/guides/rules.md on one cluster, and kills a node while devices are pending and firing.
func TestRulesOnReadings(t *testing.T) { testcluster.Simulate(t, testRulesOnReadings) }

func testRulesOnReadings(t *testing.T) {
	c := testcluster.Start(t)
	cl, err := client.New(client.Config{URL: "http://" + c.Nodes()[0].HTTP, Retries: 20})
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	m := managed{t, c, cl}
	freezers := strings.Fields("f0 f1 f2 f3 f4 f5 f6 f7 f8")
	began := time.Now().Add(-4 * time.Minute).Truncate(time.Second) // a reading that is over ten minutes old causes no action
	report := func(step int, sensors string, devices ...string) {
		t.Helper()
		var lines []byte
		for _, id := range devices {
			lines = fmt.Appendf(lines, `{"device_id":%q,"timestamp":%d,"sensors":{%s}}`+"\n", id, began.Unix()+int64(10*step), sensors)
		}
		testenv.Eventually(t, "the readings are accepted", func() error {
			counts, err := cl.Publish(t.Context(), lines, "")
			if err != nil {
				return err
			}
			return testenv.Expect(counts.Applied+counts.Duplicate == len(devices))
		})
	}
	commandsAre := func(want string) {
		t.Helper()
		testenv.Eventually(t, "each freezer has the commands "+want, func() bool {
			var got []string
			for command, err := range cl.Commands(t.Context(), client.CommandsQuery{}) {
				if err != nil {
					return false
				}
				got = append(got, command.Name)
			}
			return slices.Equal(got, slices.Repeat(strings.Fields(want), len(freezers)))
		})
	}

	report(0, `"temperature":-20`, append(freezers, "office")...)
	m.says("", append([]string{"group", "add", "freezers"}, freezers...)...)
	m.says("!condition, character 15: found", "rule", "set", "x", "temperature > > 1")
	m.says(`has reported the sensor "temprature"; the closest name is "temperature"`, "rule", "set", "typo", "temprature > 1")
	m.says(`typo: no device has reported the sensor "temprature"`, "rule", "list")
	rule := []string{"temperature > -15", "--for", "100s", "--clear", "temperature < -17", "--devices", `group = "freezers"`, "--severity", "80"}
	m.says("is active", slices.Concat([]string{"rule", "set", "freezer-warm"}, rule,
		[]string{"--on-open-command", "cool", "--on-open-desired", `{"alarm":true}`, "--on-clear-command", "rest"})...)

	report(1, `"temperature":-14`, append(freezers, "office")...)
	report(11, `"temperature":-12.5`, freezers[:4]...)
	before := m.raised()
	if err := c.Nodes()[1].Kill(); err != nil {
		t.Fatal(err)
	}
	report(12, `"temperature":-13`, append(freezers, "office")...)
	report(13, `"temperature":-16`, freezers...)
	testenv.Eventually(t, "every freezer has an anomaly", func() bool { return len(m.raised()) == len(freezers) })
	if after := m.raised(); len(before) > 0 && !slices.Equal(after[:4], before) {
		t.Errorf("the anomalies were %v, and are %v after the failover", before, after)
	}
	m.says("80 f0 rule freezer-warm", "alert", "list", "--open")
	m.says("- temperature is -12.5 (> -15)", "alert", "list", "--open", "--device", "f0")
	commandsAre("cool")
	for _, id := range freezers {
		if s, err := cl.Shadow(t.Context(), client.ShadowID{Device: id}, false); err != nil || s.Version != 1 || !strings.Contains(string(s.State), `"alarm":true`) {
			t.Errorf("the shadow of %s is %s at version %d: %v", id, s.State, s.Version, err)
		}
	}

	report(20, `"temperature":-18`, freezers...)
	testenv.Eventually(t, "the anomalies close", func() bool { return len(m.raised()) == 0 })
	commandsAre("cool rest")
	m.says("alerts: 9, on 9 of 9 devices; readings: 49", append([]string{"rule", "test"}, rule...)...)

	m.says("is active", "rule", "set", "typo", `mode = "fault"`, "--for", "1s")
	report(21, `"mode":"fault"`, "office")
	testenv.Eventually(t, "the clock opens the anomaly of a silent device", func() bool { return len(m.raised()) == 1 })
	m.says("removed", "rule", "delete", "typo")
	m.says(`"detail":"mode is \"fault\""`, "alert", "list", "--json", "--device", "office")
	if open := m.raised(); len(open) > 0 {
		t.Errorf("a removed rule has the anomalies %v", open)
	}

	report(22, `"battery_level":5,"supply":60,"return":50`, freezers[:2]...)
	m.says("no_sensor for 8 devices: f2", "rule", "set", "low", "battery < 20")
	m.says("low 60 2 0 8 battery < 20", "rule", "list")
	m.says("office no_sensor battery has not been reported", "rule", "show", "low")
	first, _ := cl.UnevaluatedDevices(t.Context(), "low", "", "", 5)
	if rest, err := cl.UnevaluatedDevices(t.Context(), "low", "", first.Next, 5); err != nil || len(rest.Devices) != 3 || rest.Next != "" {
		t.Errorf("the pages are %+v and %+v, want 5 and 3 devices: %v", first, rest, err)
	}
	m.says("alerts: 2, on 2 of 2 devices", "rule", "test", "supply - return > coalesce(attributes.spread, 8) and battery < 20")
	m.says("is active", "rule", "set", "away", "last_seen < -1h", "--devices", `group = "freezers"`)
	m.says("!condition, character 10: found", "rule", "set", "x", "supply - > 8")
	m.says("!unknown zone", "rule", "set", "x", "supply > 8", "--schedule", "Sat", "--time-zone", "Oslo")
	m.says("removed", "rule", "delete", "low")
}
