package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func awaitCause(t *testing.T, n *devcluster.Node, id string, cause v1.Cause) (found v1.Reason) {
	t.Helper()
	cl := clientOf(t, n)
	testenv.Eventually(t, fmt.Sprintf("%s has the cause %s", id, cause), func() bool {
		d, _ := cl.Diagnose(t.Context(), id)
		i := slices.IndexFunc(d.Reasons, func(r v1.Reason) bool { return r.Cause == cause && r.Next != "" })
		if i >= 0 {
			found = d.Reasons[i]
		}
		return i >= 0
	})
	return found
}

// TestWhyIsThereNoData publishes on one node and asks another. DIAGNOSIS_DEVICES sets the number of healthy devices, and of
// the topics that one client invents.
func TestWhyIsThereNoData(t *testing.T) { testcluster.Simulate(t, testWhyIsThereNoData) }

func testWhyIsThereNoData(t *testing.T) {
	devices, _ := strconv.Atoi(cmp.Or(os.Getenv("DIAGNOSIS_DEVICES"), "1100"))
	nodes := testcluster.Start(t, withShards(3)).Nodes()
	asked, cl := nodes[1], clientOf(t, nodes[1])
	stdoutOf(t, asked, "device", "register", "boxed", "--token")
	if err := cl.PutMapping(t.Context(), "solar", []byte(`rules: {topic: "solar/{device}"}`)); err != nil {
		t.Fatal(err)
	}
	at := func(d time.Duration, rest string) string {
		return fmt.Sprintf(`{"timestamp":%d,%s}`, time.Now().Add(d).Unix(), rest)
	}
	const reading = `"sensors":{"t":1}`
	cases := []struct {
		id, topic, payload string
		cause              v1.Cause
	}{
		{"typo", "device/typo/telemetry", at(0, reading), v1.CauseUnreadTopic},
		{"plug", "tele/plug/SENSOR", `{"Power":5,"password":"planted-secret"}`, v1.CauseUnreadTopic},
		{"spaced", "devices/a b/telemetry", at(0, reading), v1.CausePublishRefused},
		{"flat", "", `{"temp":21.5}`, v1.CausePayloadRefused},
		{"ahead", "", at(2*time.Hour, reading), v1.CauseWrongClock},
		{"behind", "", at(-time.Hour, reading), v1.CauseWrongClock},
		{"unset", "", `{"timestamp":12,` + reading + `}`, v1.CauseWrongClock},
		{"probe", "", "[" + at(-72*time.Hour, `"backfill":true,"sensors":{"ph":7}`) + "," + at(0, reading) + "]", v1.CauseStaleSensor},
		{"roof", "solar/roof", `[{"serial":71,"w":5},{"serial":72,"w":6}]`, v1.CauseMergedSeries},
	}
	want := map[v1.Cause]int{v1.CauseNeverConnected: 1, v1.CauseUnreadTopic: 1} // boxed and inventor
	for _, c := range cases {
		device := dialMQTT(t, nodes[0], mqttOptions{id: c.id, clean: true, brief: true})
		publishTraced(t, device, cmp.Or(c.topic, "devices/"+c.id+"/telemetry"), c.payload, 0)
		want[c.cause]++
	}
	inventor := dialMQTT(t, nodes[0], mqttOptions{id: "inventor", clean: true, brief: true})
	var fleet []byte
	for i := range devices {
		if _, err := inventor.Publish(t.Context(), &paho.Publish{Topic: fmt.Sprintf("devices/x%d/state", i), Payload: []byte("1")}); err != nil {
			t.Fatal(err)
		}
		fleet = fmt.Appendf(fleet, `{"device_id":"d%d",%s}`+"\n", i, reading)
	}
	publishTraced(t, inventor, "last", "1", 0) // acknowledged after the others
	if _, err := cl.Publish(t.Context(), fleet, ""); err != nil {
		t.Fatal(err)
	}
	for _, c := range cases {
		awaitCause(t, asked, c.id, c.cause)
	}
	testenv.Eventually(t, "an alarm names the merged series", func() error {
		st, err := status(t, asked)
		if err != nil {
			return err
		}
		return testenv.Expect(strings.Contains(fmt.Sprint(st.Alarms), `several sources in one series, for example of device "roof"`))
	})
	var summary v1.DiagnosisSummary
	testenv.Eventually(t, "a complete summary", func() error {
		began := time.Now()
		var err error
		summary, err = cl.DiagnoseFleet(t.Context())
		t.Logf("summary of %d devices in %v: %v %v", devices, time.Since(began), summary.Warnings, err)
		if err != nil {
			return err
		}
		return testenv.Expect(len(summary.Warnings) == 0)
	})
	got := map[v1.Cause]int{}
	for _, c := range summary.Causes {
		got[c.Cause] = c.Count
		if len(c.Examples) != c.Count {
			t.Errorf("examples are missing: %+v", c)
		}
	}
	if text, _ := json.Marshal(summary); fmt.Sprint(got) != fmt.Sprint(want) || strings.Contains(string(text), "planted-secret") {
		t.Errorf("got %v, want %v and no payload: %s", got, want, text)
	}
	for id, want := range map[string]string{"plug": "--ready tasmota", "typo": "devices/typo/telemetry", "boxed": "never sent", "d1": "No problem found", "": "tele/plug/SENSOR"} {
		testenv.Eventually(t, "sluice trace "+id+" says "+want, func() bool { return strings.Contains(stdoutOf(t, asked, "trace", id), want) })
	}

	flat := awaitCause(t, asked, "flat", v1.CausePayloadRefused)
	if err := cl.PutMapping(t.Context(), flat.Mapping.Name, []byte(flat.Mapping.Rules)); err != nil {
		t.Fatal(err)
	}
	stdoutOf(t, asked, "quarantine", "replay", flat.Quarantined)
	wantReadingCount(t, asked, "flat", 1)
}

// TestConsoleFromUnknownTopicToAlert plays the meters. The browser does everything else.
func TestConsoleFromUnknownTopicToAlert(t *testing.T) {
	t.Parallel()
	cc := startConsole(t, func(o *devcluster.Options) { o.Nodes = 1 })
	meters := map[int]*mqttClient{}
	for n := 1; n <= 3; n++ {
		meters[n] = dialMQTT(t, cc.Nodes()[0], mqttOptions{id: fmt.Sprint("EM-", n), clean: true, brief: true})
	}
	latest := time.Now().Truncate(time.Hour)
	const hours = 9 * 24
	report := func(n, hour int) string { // meter n uses n kWh per hour
		return fmt.Sprintf(`{"ts":%d,"kwh":%d}`, latest.Add(time.Duration(hour-hours)*time.Hour).Unix(), 1000+n*hour)
	}
	send := func(n int, payload string) {
		publishTraced(t, meters[n], fmt.Sprintf("acme/meter-%d/energy", n), payload, 0)
	}
	cc.browse(t, "firsthour.mjs", func(request string) {
		for n := range meters {
			switch request {
			case "report":
				send(n, report(n, 0))
			case "backlog":
				var all []string
				for hour := range hours - 5 {
					all = append(all, report(n, hour))
				}
				send(n, "["+strings.Join(all, ",")+"]")
			case "current":
				send(n, fmt.Sprintf(`{"kwh":%d}`, 1000+n*hours))
			}
		}
		if request == "report" {
			publishTraced(t, meters[1], "devices/tank-9/telemetry", "level=3", 0)
		}
	})
}
