package mapping

import (
	"fmt"
	"strings"
	"testing"
)

var changingList = []string{
	`{"pv":[{"serial_number":4711001,"energy":500000},{"serial_number":4711002,"energy":9000}],"power":[12,13]}`,
	`{"pv":[{"serial_number":4711002,"energy":9001}]}`,
}

func mapperWith(t *testing.T, rules string) *Mapper {
	t.Helper()
	m := New(nil)
	if err := m.Set(map[string]string{"test": rules}); err != nil {
		t.Fatalf("%s: %v", rules, err)
	}
	return m
}

func seriesIn(e Explanation) (series []string) {
	for _, m := range e.Messages {
		for _, r := range m.Readings {
			series = append(series, fmt.Sprint(m.Device, " ", r.Sensor, "=", r.Value.Float64()))
		}
	}
	return series
}

func TestAPositionWhoseIdentifierChangesIsReported(t *testing.T) {
	m := mapperWith(t, `rules: [{topic: "site/{device}"}]`)
	var merges Merges
	var reported []string
	m.Merged = func(_, _, description string) { reported = append(reported, description) }
	for i, payload := range []string{changingList[0], changingList[0], changingList[1]} {
		msg := Message{Topic: "site/d", Payload: []byte(payload)}
		merges.Explain(m, msg)
		m.Explain(msg)
		if changed := i == 2; (merges.Err() != nil) != changed || (len(reported) == 1) != changed {
			t.Fatalf("after message %d: the error is %v, and the reports are %q", i, merges.Err(), reported)
		}
	}
	if want := "list_by: [serial_number]"; !strings.Contains(merges.Err().Error(), want) || !strings.Contains(reported[0], want) {
		t.Errorf("%v and %q must name the remedy %s", merges.Err(), reported, want)
	}
}

func TestASuggestionNamesListElementsByTheirIdentifier(t *testing.T) {
	s := Suggest(Message{Topic: "site/d1/data", Payload: []byte(changingList[0])})
	m := mapperWith(t, s.Rules)
	var got []string
	for _, payload := range changingList {
		got = append(got, seriesIn(m.Explain(Message{Topic: "site/d1/data", Payload: []byte(payload)}))...)
	}
	want := "d1 pv.4711001.energy=500000, d1 pv.4711002.energy=9000, d1 power.0=12, d1 power.1=13, d1 pv.4711002.energy=9001"
	if strings.Join(got, ", ") != want {
		t.Errorf("%s gives %q, want %s", s.Rules, got, want)
	}
}

func TestASuggestionCoversTheSimilarTopics(t *testing.T) {
	for topics, want := range map[string]string{
		"acme/oslo/m1/data acme/bergen/m2/data":            "m1 m2",
		"acme/site1/m1/data acme/site2/m1/data":            "site1-m1 site2-m1",
		"plant/hall1/boiler/data plant/hall1/chiller/data": "hall1-boiler hall1-chiller",
		"acme/m1/data acme/m2/data":                        "m1 m2",
		"acme/m1/data acme/m1/status other/m3/data":        "m1",
		"acme/oslo/m1 acme/bergen/m2":                      "m1 m2",
	} {
		all, payload := strings.Fields(topics), []byte(`{"temp":5}`)
		s := SuggestAmong(Message{Topic: all[0], Payload: payload}, all)
		if s == nil {
			t.Fatalf("%s: no suggestion", topics)
		}
		m := mapperWith(t, s.Rules)
		var devices []string
		for _, topic := range all {
			if m.Covers(topic) {
				devices = append(devices, m.Explain(Message{Topic: topic, Payload: payload}).Messages[0].Device)
			}
		}
		if got := strings.Join(devices, " "); got != want {
			t.Errorf("%s: the devices are %q, want %q, with\n%s", topics, got, want, s.Rules)
		}
	}
}
