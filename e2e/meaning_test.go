package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/telemetry"
)

// meaningSite publishes on one connection, and compares what is stored.
type meaningSite struct {
	operatorAt
	device *mqttClient
	start  int64 // in seconds
}

func startMeaningSite(t *testing.T, settings string) *meaningSite {
	n := testcluster.Start(t, withShards(1), func(o *devcluster.Options) { o.Nodes = 1 }).Nodes()[0]
	s := &meaningSite{operatorAt{t, n, nil}, dialMQTT(t, n, mqttOptions{id: "device", clean: true}), time.Now().Unix() - 100}
	s.run(0, settings, "apply --confirm -f -")
	return s
}

func (s *meaningSite) publish(topic string, payloads ...string) {
	s.t.Helper()
	for _, payload := range payloads {
		if _, err := s.device.Publish(s.t.Context(), &paho.Publish{Topic: topic, QoS: 1, Payload: []byte(payload)}); err != nil {
			s.t.Fatalf("publish %s: %v", payload, err)
		}
		time.Sleep(time.Millisecond)
	}
}

// report sends native messages, a second apart.
func (s *meaningSite) report(device string, sensors ...string) {
	s.t.Helper()
	for _, text := range sensors {
		s.start++
		s.publish("devices/"+device+"/telemetry", fmt.Sprintf(`{"timestamp":%d,"sensors":{%s}}`, s.start, text))
	}
}

// expect takes the readings of a sensor, with texts in quotes.
func (s *meaningSite) expect(device, sensor, want string) {
	s.t.Helper()
	var got []string
	for r, err := range clientOf(s.t, s.node).Readings(s.t.Context(), client.ReadingsQuery{Device: device, Sensor: sensor, Include: telemetry.QualityMarked}) {
		switch {
		case err != nil:
			s.t.Fatal(err)
		case r.Text != nil:
			got = append(got, "'"+*r.Text+"'")
		default:
			got = append(got, fmt.Sprint(r.Value))
		}
	}
	if text := strings.Join(got, " "); text != want {
		s.t.Errorf("%s of %s is %s, want %s", sensor, device, text, want)
	}
}

// pages follows the cursors of a query for readings, and returns the values.
func (s *meaningSite) pages(path string) (values []float64) {
	s.t.Helper()
	for cursor := ""; ; {
		var page struct {
			Readings []struct{ Value float64 }
			Next     string
		}
		res, err := http.Get(s.node.URL() + "/api/v1/" + path + cursor)
		if err != nil {
			s.t.Fatal(err)
		}
		if err := errors.Join(json.NewDecoder(res.Body).Decode(&page), res.Body.Close()); err != nil {
			s.t.Fatal(err)
		}
		for _, r := range page.Readings {
			values = append(values, r.Value)
		}
		if page.Next == "" {
			return values
		}
		cursor = "&cursor=" + page.Next
	}
}

func (s *meaningSite) expectAlerts(want ...string) {
	s.t.Helper()
	testenv.Eventually(s.t, fmt.Sprint("the open alerts are ", want), func() error {
		out := s.run(0, "", "alert list --open --kind rule --json")
		for _, rule := range want {
			if !strings.Contains(out, `"`+rule+`"`) {
				return fmt.Errorf("%s is missing: %s", rule, out)
			}
		}
		if strings.Count(out, `"opened"`) != len(want) {
			return fmt.Errorf("got %s", out)
		}
		return nil
	})
}

// restart makes the node read the rows from its files, or derive them from its log again.
func (s *meaningSite) restart() {
	if err := s.node.Kill(); err != nil {
		s.t.Fatal(err)
	}
	if err := s.node.Start(); err != nil {
		s.t.Fatal(err)
	}
	if err := s.node.WaitReady(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
}

func TestAValueEndsWhenTheDeviceSaysSo(t *testing.T) { testcluster.Simulate(t, testAValueEnds) }

func testAValueEnds(t *testing.T) {
	s := startMeaningSite(t, `
{kind: mapping, name: site, spec: {rules: [
  {topic: "all/{device}", list_by: [id]}, {topic: "named/{device}", values: {kw: session.kw}},
  {topic: "single/{device}/{name}", sensor: "{name}", payload: number}]}}
---
{kind: rule, name: error, spec: {condition: 'errors.0 like "E*"'}}
---
{kind: rule, name: several, spec: {condition: 'errors.length > 1'}}
---
{kind: rule, name: charging, spec: {condition: 'session.kw > 10', clear: 'session.kw < 5', devices: 'id = "native"'}}`)

	s.report("native", `"errors":["E1","E2"],"session":{"kw":11,"card":"A"}`)
	s.expectAlerts("error", "several", "charging")
	s.report("native", `"errors":["E1"],"session":{"kw":null}`, `"other":1`)
	s.expectAlerts("error", "charging")
	s.report("native", `"errors":[],"session":null`, `"errors":[],"session":null`)
	s.expectAlerts()
	s.report("native", `"errors":["E3"],"session":{"kw":12,"phase":1}`, `"session":null`)
	s.expectAlerts("error")

	s.publish("all/keyed", `{"cells":[{"id":"a","t":1},{"id":"b","t":2}]}`, `{"cells":[{"id":"b","t":3}]}`, `{"cells":[]}`)
	s.publish("named/path", `{"session":{"kw":11}}`, `{"session":{}}`, `{"session":null}`)
	s.publish("single/inverter/power", "0900", "")
	s.publish("single/unknown/power", "")
	for range 2 {
		s.expect("native", "errors.0", "'E1' 'E1' '(ended)' 'E3'")
		s.expect("native", "errors.1", "'E2' '(ended)'")
		s.expect("native", "errors.length", "2 1 0 0 1")
		s.expect("native", "session.kw", "11 'null' 12 '(ended)'")
		s.expect("native", "session.phase", "1 '(ended)'")
		s.expect("native", "session.card", "'A' '(ended)'")
		s.expect("keyed", "cells.a.t", "1 '(ended)'")
		s.expect("keyed", "cells.b.t", "2 3 '(ended)'")
		s.expect("path", "kw", "11 '(ended)'")
		s.expect("inverter", "power", "900 '(ended)'")
		s.run(1, "", "device show unknown")
		s.restart()
	}
}

func TestASeriesHasOneType(t *testing.T) { testcluster.Simulate(t, testASeriesHasOneType) }

func testASeriesHasOneType(t *testing.T) {
	s := startMeaningSite(t, `
{kind: mapping, name: site, spec: {rules: [{topic: "all/{device}"}]}}
---
{kind: sensor, name: meter, spec: {sensor: meter, data_type: number}}
---
{kind: sensor, name: label, spec: {sensor: label, data_type: text}}`)
	cases := []struct {
		sensor, sent, want string
		reported           bool
	}{
		{"program", `"heat" "off" "4000123456789012" "2.10" "12V" "ON"`, "'heat' 'off' '4000123456789012' '2.10' '12V' 'ON'", false},
		{"load", `"1200" "0600" "+50" "0"`, "1200 600 50 0", false},
		{"probe", `"unknown" "21.5" "unknown" "22"`, "'unknown' 21.5 'unknown' 22", false},
		{"card", `"0012345678" "0012345679" "4000123456"`, "'0012345678' '0012345679' '4000123456'", false},
		{"meter", `"00012345" "00012346"`, "12345 12346", false},
		{"label", `"off" 7 "2.10" true`, "'off' '7' '2.10' 'true'", false},
		{"padded", `"0600" "1200" "0400"`, "'0600' 1200 400", true},
		{"failing", `21 "ERR" "22"`, "21 'ERR' 22", true},
		{"switch", `"off" "heat" "off"`, "0 'heat' 'off'", true},
	}
	for _, c := range cases {
		for value := range strings.FieldsSeq(c.sent) {
			s.report(c.sensor, fmt.Sprintf(`"n":1,%q:%s`, c.sensor, value))
			s.publish("all/mapped-"+c.sensor, fmt.Sprintf(`{%q:%s}`, c.sensor, value))
		}
		if trace := s.run(0, "", "trace "+c.sensor); strings.Contains(trace, "data_type") != c.reported {
			t.Errorf("%s: want a report: %t, got\n%s", c.sensor, c.reported, trace)
		}
	}
	s.publish("devices/c/telemetry", `{"sensors":{"a":nan,"b":-inf,"c":1}}`+"\x00")
	for range 2 {
		for _, c := range cases {
			s.expect(c.sensor, c.sensor, c.want)
			s.expect("mapped-"+c.sensor, c.sensor, c.want)
		}
		s.expect("c", "c", "1")
		s.restart()
	}
}

func TestAValueThatReturnsWithinOneTimestampCounts(t *testing.T) {
	testcluster.Simulate(t, testReturningValue)
}

func testReturningValue(t *testing.T) {
	s := startMeaningSite(t, `{kind: sensor, name: lamp, spec: {sensor: lamp, type: state}}`)
	for range 2 { // the second round is a resend
		for i, state := range []string{"ON", "OFF", "ON"} {
			s.publish("devices/d/telemetry", fmt.Sprintf(`{"timestamp":%d,"sensors":{"lamp":%q,"n":%d}}`, s.start, state, (i+2)%3))
		}
		s.expect("d", "lamp", "1 0 1")
		s.expect("d", "n", "2 0 1")
		for _, path := range []string{"devices/d/readings?", "readings?devices=d&"} {
			for order, want := range map[string]string{"asc": "[2 0 1]", "desc": "[1 0 2]"} {
				for limit := 1; limit <= 3; limit++ {
					if got := s.pages(fmt.Sprintf("%ssensor=n&order=%s&limit=%d", path, order, limit)); fmt.Sprint(got) != want {
						t.Errorf("%s %s in pages of %d: got %v, want %s", path, order, limit, got, want)
					}
				}
			}
		}
		s.device = dialMQTT(t, s.node, mqttOptions{id: "device", clean: true})
	}
}

func TestTotalsOmitOutagesAndFollowMoves(t *testing.T) { testcluster.Simulate(t, testTotals) }

func testTotals(t *testing.T) {
	s := startMeaningSite(t, `{kind: sensor, name: other, spec: {sensor: other}}`)
	const hour, day = 3600, 24 * 3600
	start := s.start/day*day - 8*day
	var lines strings.Builder
	add := func(device string, at int64, kw float64, metadata string) {
		fmt.Fprintf(&lines, `{"device_id":%q,"timestamp":%d,"sensors":{"kw":%v},"metadata":{%s}}`+"\n", device, start+at, kw, metadata)
	}
	for i := range int64(1440) {
		add("steady", 15*i, 2, "")
		add("noisy", 15*i, 2+float64(i%3-1)/8, "")
	}
	for i := range int64(21) { // a timer, which then stays on
		add("lamp", i*hour, float64(1-i%2), "")
	}
	add("moved", 0, 1, "")
	add("moved", hour, 10, `"site":"north"`)
	add("moved", 2*hour, 100, `"site":"south"`)
	post(t, s.node, lines.String())
	period := func(from, to int64) string {
		return fmt.Sprintf(" --sensor kw --step all --format csv --from %d --to %d", start+from, start+to)
	}
	for device, want := range map[string]string{"steady": ",12\n", "noisy": ",12\n", "lamp": ",38\n"} {
		s.run(0, "", "query "+device+" --agg integral"+period(0, 2*day), want)
	}
	if out := s.run(0, "", "query steady noisy --agg integral"+period(day, 2*day)); strings.Contains(out, ",4") {
		t.Errorf("a day within the outage has energy:\n%s", out)
	}
	from := time.Unix(start, 0).UTC().Format("2006-01-02T15:04:05.000000Z")
	s.run(0, "", "query moved --by site --agg sum"+period(0, day), "north,"+from+",kw,11\n", "south,"+from+",kw,100\n")
	s.run(0, "", "query moved --by site --attributes-at now --agg sum"+period(0, day), "south,"+from+",kw,111\n")
	for _, group := range []string{"cold", "east"} {
		s.run(0, "", "group add "+group+" moved")
		time.Sleep(time.Second)
	}
	s.run(0, "", "query moved --by group --agg sum"+period(0, day), "cold,"+from+",kw,111\n", "east,"+from+",kw,111\n")
	if rows := strings.Count(s.run(0, "", "query steady --format csv"), "\n"); rows != 1+1440 {
		t.Errorf("a pipe gets %d lines of 1,441", rows)
	}
}
