package reference

import (
	"maps"
	"reflect"
	"slices"
	"testing"
)

func TestSeedDeterminesFleet(t *testing.T) {
	f := New(DevicesMin, 1)
	if !reflect.DeepEqual(f, New(DevicesMin, 1)) || reflect.DeepEqual(f, New(DevicesMin, 2)) {
		t.Error("fleets must be equal exactly if their seeds are")
	}
}

func TestAnswersMatchWorkedExamples(t *testing.T) {
	d := &Device{Site: "old"}
	d.report(Start, number("x", 100))
	d.report(Start+Hour, number("x", 104))
	d.report(Start+Hour, number("x", 102))
	d.Site = "new"
	d.report(Start+20*Hour, number("x", 3))
	d.report(Start+20*Hour, number("x", 3))
	d.report(Start+2*Hour, number("x", 105))
	d.report(Start+5*Hour, Reading{Sensor: "x", Bad: true})
	total := func(v float64) Answer { return Answer{{Time: Start}: v} }
	for name, c := range map[string]struct {
		question Question
		want     Answer
	}{
		"count":      {Question{Terms: Readings, Reduce: Count}, total(5)},
		"median":     {Question{Terms: Readings, Reduce: Percentile(50)}, total(102)},
		"integral":   {Question{Terms: Held, Reduce: Integral}, total(100 + 102 + 3*105 + 4*3)},
		"hold limit": {Question{Terms: Held, Reduce: Integral, MaxHold: Hour}, total(100 + 102 + 105 + 3)},
		"increase":   {Question{Terms: Increases, Reduce: Sum, By: BySiteAtReading}, Answer{{"old", Start}: 4, {"new", Start}: 1 + 3}},
	} {
		q := c.question
		q.From, q.To, q.Step = Start, Start+Day, Day
		if got := (Fleet{d}).Answer(q); !maps.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestAnswersForCookbookFreezers(t *testing.T) {
	f := cookbookDevices()
	got := f.Answer(Question{Sensor: "temperature", From: Start, To: Start + Day, Step: Day, By: BySite, Terms: Readings, Reduce: Mean})
	if want := (Answer{{"berlin", Start}: -18.75, {"paris", Start}: -22}); !maps.Equal(got, want) {
		t.Errorf("average by site: got %v, want %v", got, want)
	}
	alerts := f.Only("freezer-1")[0].Series("temperature").Alerts(-15, -17, 10*Minute, Start, End)
	if want := []Alert{{Start + 10*Hour + 10*Minute, Start + 11*Hour, -8}}; !slices.Equal(alerts, want) {
		t.Errorf("alerts: got %v, want %v", alerts, want)
	}
}
