package backupwatch

import (
	"testing"
	"time"
)

func TestOnlyAnExpectedBackupOfThisClusterIsOverdue(t *testing.T) {
	now := time.Now()
	for report, want := range map[Report]int{
		{"c", now.Add(-2 * time.Hour), time.Hour}:        1,
		{"c", now.Add(-time.Minute), time.Hour}:          0,
		{"c", now.Add(-2 * time.Hour), 0}:                0,
		{"original", now.Add(-2 * time.Hour), time.Hour}: 0,
	} {
		if got := Alarms(report.Text(), "c", now); len(got) != want {
			t.Errorf("%+v: alarms are %v, want %d", report, got, want)
		}
	}
}
