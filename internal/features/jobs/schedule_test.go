package jobs

import (
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/sluice-iot/sluice/api/v1/jobspec"
)

func TestWindowOpensOnTheDayThatClocksGoForward(t *testing.T) {
	for _, c := range []struct{ zone, start, now, want string }{
		{"Europe/Berlin", "30 2 * * *", "2027-03-27T12:00:00Z", "2027-03-28T03:30:00+02:00"},
		{"America/Santiago", "30 0 * * SUN", "2027-09-04T12:00:00Z", "2027-09-05T01:30:00-03:00"},
		{"Australia/Lord_Howe", "0 3 * * *", "2027-10-02T01:00:00Z", "2027-10-03T03:00:00+11:00"},
	} {
		now, err := time.Parse(time.RFC3339, c.now)
		if err != nil {
			t.Fatal(err)
		}
		schedule := jobspec.Schedule{Windows: []jobspec.Window{{Start: c.start, Minutes: 30}}, TimeZone: c.zone}
		if got := nextOpening(&schedule, now).Format(time.RFC3339); got != c.want {
			t.Errorf("%q in %s opens at %s, want %s", c.start, c.zone, got, c.want)
		}
	}
}
