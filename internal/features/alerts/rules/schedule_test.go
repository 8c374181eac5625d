package rules

import (
	"slices"
	"strings"
	"testing"
	"time"

	zones "github.com/sluice-iot/sluice/internal/lib/zone"
	_ "time/tzdata"
)

func TestScheduleFollowsLocalTime(t *testing.T) {
	start := time.Date(2040, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, name := range []string{"UTC", "Europe/Oslo", "America/Santiago", "Australia/Lord_Howe", "Asia/Kathmandu"} {
		zone, _ := time.LoadLocation(name)
		offsets, err := zones.Offsets(name, start.AddDate(-13, 0, 0))
		if err != nil {
			t.Fatal(err)
		}
		s := mustCompile(t, Spec{Version: CurrentVersion, Condition: "t > 1", Schedule: "Fri-Sun 22:00-02:30; wednesday", Offsets: offsets}).schedule
		var from, to int64
		for at := start; at.Year() < 2042; at = at.Add(15 * time.Minute) {
			local := at.In(zone)
			day, m := local.Weekday().String()[:3], local.Hour()*60+local.Minute()
			want := day == "Wed" || m >= 22*60 && slices.Contains(strings.Fields("Fri Sat Sun"), day) ||
				m < 150 && slices.Contains(strings.Fields("Sat Sun Mon"), day)
			if at.UnixMicro() >= to {
				from, to = s.window(at.UnixMicro(), 0)
			}
			if got := at.UnixMicro() >= from; got != want {
				t.Fatalf("%v in %s: active is %v, want %v", local, name, got, want)
			}
		}
	}
}

func TestInvalidSchedules(t *testing.T) {
	for text, want := range map[string]string{
		"Mon-Fry": "character 1", "Mon; Tue 25:00-06:00": "character 10", "08:00-09:00 Mon": "character 13", "Mon;": "character 5",
		"08:00-09:00": "no window",
	} {
		_, err := Compile("r", Spec{Version: CurrentVersion, Condition: "t > 1", Severity: 1, For: time.Hour, Schedule: text})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}
