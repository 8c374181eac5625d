package backupwatch

import (
	"testing"
	"time"
)

func TestOnlyAnExpectedBackupOfThisClusterIsOverdue(t *testing.T) {
	now := time.Now()
	for report, want := range map[Report]int{
		{Cluster: "c", Time: now.Add(-2 * time.Hour), MaxAge: time.Hour}:        1,
		{Cluster: "c", Time: now.Add(-time.Minute), MaxAge: time.Hour}:          0,
		{Cluster: "c", Time: now.Add(-2 * time.Hour), MaxAge: 0}:                0,
		{Cluster: "original", Time: now.Add(-2 * time.Hour), MaxAge: time.Hour}: 0,
	} {
		if got := Alarms(report.Text(), "c", now); len(got) != want {
			t.Errorf("%+v: alarms are %v, want %d", report, got, want)
		}
	}
}

func TestBackupIsExpectedDailyByDefault(t *testing.T) {
	start := time.Now()
	at := func(hours time.Duration) time.Time { return start.Add(hours * time.Hour) }
	first := Expect("", "c", start)
	hourly := Report{Cluster: "c", Time: start, MaxAge: time.Hour}.Text()
	declined := Report{Cluster: "c", Time: start}.Text()
	for _, c := range []struct {
		name, text string
		hours      time.Duration
		want       int
	}{
		{"new", first, 23, 0},
		{"never backed up", Expect(first, "c", at(20)), 25, 1},
		{"single backup", Renew(first, "c", at(20)), 44, 0},
		{"old single backup", Renew(first, "c", at(20)), 46, 1},
		{"single backup beside a stopped schedule", Renew(hourly, "c", at(2)), 2, 1},
		{"single backup on loopback", Renew("", "c", start), 1000, 0},
		{"declined", Expect(declined, "c", start), 1000, 0},
		{"restored", Expect(Report{Cluster: "original"}.Text(), "c", start), 25, 1},
	} {
		if got := Alarms(c.text, "c", at(c.hours)); len(got) != c.want {
			t.Errorf("%s: the alarms after %d hours are %v, want %d", c.name, c.hours, got, c.want)
		}
	}
}
