package e2e

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// listedAnomalies waits for a cluster that answers.
func listedAnomalies(t *testing.T, cl *client.Client, q client.AlertQuery) (list []v1.Anomaly) {
	t.Helper()
	testenv.Eventually(t, "anomalies are listed", func() bool {
		list = nil
		for a, err := range cl.Alerts(t.Context(), q) {
			if err != nil {
				return false
			}
			list = append(list, a.Anomaly)
		}
		return true
	})
	return list
}

func findingOf(device string, minute int, severity float64) v1.Finding {
	opened := v1.Time(time.Date(2026, 1, 1, 0, minute, 0, 0, time.UTC).UnixMicro())
	return v1.Finding{Source: "my-watch", DeviceID: device, Opened: &opened, Severity: &severity}
}

// postFindings does what a program does: it sends them until there is an answer.
func postFindings(t *testing.T, cl *client.Client, findings ...v1.Finding) (results []v1.FindingResult) {
	t.Helper()
	testenv.Eventually(t, "findings are answered", func() error {
		var err error
		if results, err = cl.PostFindings(t.Context(), findings...); err != nil {
			t.Log(err)
		}
		return err
	})
	return results
}

// TestShardsAreSplitAndMergedAndNothingElseChanges has findings in resharding and in a backup.
func TestFindingsStandBesideOurOwnAnomalies(t *testing.T) {
	t.Parallel()
	url, hook := pgtest.Start(t, pgtest.Options{FromTemplate: true}).Database(t), newReceiver(t)
	c := testcluster.Start(t, func(o *devcluster.Options) {
		o.Shards, o.Database, o.FlushInterval = 2, url, 200*time.Millisecond
		o.Environ = []string{"SLUICE_ALERTS_WEBHOOK_URL=" + hook.URL, "SLUICE_ALERTS_WEBHOOK_SECRET=" + hookSecret}
	})
	leader, via := leaderOf(t, c, "boiler")
	cl := clientOf(t, via)
	succeeds(t, via, "anomalies", "range", "celsius", "--min=-40", "--max=125")
	succeeds(t, via, "anomalies", "range") // waits for the shards to follow
	post(t, via, reading("boiler", 0, 20)+reading("oven", 0, 3000)+reading("serviced", 0, 20))
	succeeds(t, via, "anomalies", "maintenance", "serviced", "--for", "1h")
	awaitFlushed(t, c) // no reading follows that would take findings along to the table
	subscriber := dialMQTT(t, via, mqttOptions{id: "operator", clean: true})
	subscriber.subscribe("anomalies/boiler", 1)
	var streamed sync.Map
	go func() {
		for e, err := range cl.Events(t.Context(), client.EventsQuery{Device: "boiler"}) {
			if err == nil {
				streamed.Store(string(e.Kind)+" "+e.Anomaly.Source, true)
			}
		}
	}()
	testenv.Eventually(t, "the stream is there", func() bool { return metric(t, via, "sluice_api_streams") == 1 })

	first, value := findingOf("boiler", 1, 60), 20.5
	first.Sensor, first.Cause, first.Value = "celsius", "<b>odd</b>", &value
	got := postFindings(t, cl, first, findingOf("serviced", 1, 60), findingOf("nobody", 1, 60))
	id := got[0].ID
	if got[1].Outcome != v1.FindingSuppressed || got[2].Outcome != v1.FindingRefused || !strings.Contains(got[2].Reason, "never sent") {
		t.Errorf("outcomes %+v", got)
	}
	testenv.Eventually(t, "stream, subscriber and webhook have it", func() bool {
		_, heard := streamed.Load("opened my-watch")
		_, taken := hook.of("boiler")
		return heard && len(taken) > 0 && strings.Contains(strings.Join(subscriber.received(), ""), `"source":"my-watch"`)
	})
	wants(t, "list", succeeds(t, via, "alert", "list"), "[my-watch] <b>odd</b>", "20.5", "out of physical range")
	wants(t, "devices", succeeds(t, via, "device", "list", "--where", "severity = 60"), "boiler")
	if own := succeeds(t, via, "alert", "list", "--source", "sluice"); strings.Contains(own, "boiler") || !strings.Contains(own, "oven") {
		t.Errorf("our own anomalies:\n%s", own)
	}
	if d, err := cl.Device(t.Context(), "boiler"); err != nil || len(d.Anomalies) != 1 || d.Anomalies[0].ID != id || !math.IsNaN(float64(d.Anomalies[0].Expected)) {
		t.Errorf("the device has %+v, error %v", d.Anomalies, err)
	}
	testenv.Eventually(t, "two are counted as open", func() bool { l, err := cl.Live(t.Context(), 0); return err == nil && l.OpenAnomalies == 2 })

	// The leader dies with an event that the receiver has not taken, and the program sends everything again.
	hook.setDown(true)
	second := findingOf("boiler", 2, 30)
	second.Closed = second.Opened
	postFindings(t, cl, second)
	if err := leader.Kill(); err != nil {
		t.Fatal(err)
	}
	hook.setDown(false)
	if got = postFindings(t, cl, first, second); got[0].ID != id || got[0].Outcome != v1.FindingRepeated || got[1].Outcome != v1.FindingRepeated {
		t.Errorf("repeats: %+v", got)
	}
	*first.Severity = 90
	postFindings(t, cl, first)
	wants(t, "normal", succeeds(t, via, "alert", "normal", id), "marked as normal")
	if got = postFindings(t, cl, first); got[0].Outcome != v1.FindingNormal {
		t.Errorf("after the operator's word: %+v", got)
	}
	var kinds []string
	testenv.Eventually(t, "the webhook has five events", func() bool {
		_, taken := hook.of("boiler")
		kinds = nil
		for _, e := range taken {
			kinds = append(kinds, fmt.Sprint(e.Kind, " ", e.Severity))
		}
		return len(kinds) >= 5
	})
	if slices.Sort(kinds); strings.Join(kinds, ", ") != "changed 90, closed 30, closed 90, opened 30, opened 60" {
		t.Errorf("the webhook has %v", kinds)
	}
	db, want := dialTable(t, url), "my-watch boiler celsius 90 20.5 NaN t t; my-watch boiler  30 NaN NaN t f"
	testenv.Eventually(t, "the table has "+want, func() bool {
		return want == strings.Join(db.texts(`select concat_ws(' ', found_by, device_id, sensor, severity, value, expected, closed is not null, normal)
			from anomalies where found_by is not null order by opened`), "; ")
	})

	listed := func() string {
		b, _ := json.Marshal(listedAnomalies(t, cl, client.AlertQuery{Source: "my-watch", Page: 1}))
		return string(b)
	}
	before := listed()
	killAll(t, c)
	for _, n := range c.Nodes() {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	if after := listed(); after != before || strings.Count(after, `"id"`) != 2 {
		t.Errorf("after all nodes were killed:\n%s\nbefore:\n%s", after, before)
	}
	killAll(t, c)
}
