package jobs

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // a machine or an image without time zones has the same windows

	"github.com/netresearch/go-cron"

	"github.com/sluice-iot/sluice/api/v1/jobspec"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
)

const windowMinutesMax = 7 * 24 * 60

// stops are what the end of a schedule does.
var stops = map[string]jobstate.Stop{"": jobstate.StopRollout, "STOP_ROLLOUT": jobstate.StopRollout, "CANCEL": jobstate.CancelQueued, "FORCE_CANCEL": jobstate.CancelAll}

// checkSchedule adds the validation errors of the schedule to p.
func checkSchedule(s *jobspec.Schedule, p *Problems) {
	_, known := stops[s.AtEnd]
	p.Unless(known, "invalid end behaviour %.40q: use STOP_ROLLOUT, CANCEL or FORCE_CANCEL", s.AtEnd)
	p.Unless(s.AtEnd == "" || !s.End.IsZero(), "the schedule has an end behaviour but no end time")
	p.Unless(s.End.IsZero() || s.End.After(s.Start), "the schedule ends before it starts")
	p.Unless(len(s.Windows) <= listMax, "a job can have at most %d windows", listMax)
	_, err := time.LoadLocation(s.TimeZone)
	p.Unless(err == nil && s.TimeZone != "Local", "unknown time zone %.80q: use a name such as Europe/Berlin", s.TimeZone)
	for _, w := range s.Windows[:min(len(s.Windows), listMax)] {
		_, err := parseCron(w.Start)
		p.Unless(err == nil, "window %.80q: %v", w.Start, err)
		p.Unless(w.Minutes >= 1 && w.Minutes <= windowMinutesMax, "a window must last 1 to %d minutes, not %d", windowMinutesMax, w.Minutes)
	}
}

// nextOpening is when devices may get the job: now, a later time, or never, which is the zero time. The end does not count.
func nextOpening(s *jobspec.Schedule, now time.Time) (at time.Time) {
	if now.Before(s.Start) {
		now = s.Start
	}
	zone, err := time.LoadLocation(s.TimeZone)
	if len(s.Windows) == 0 || err != nil {
		return now
	}
	for _, w := range s.Windows {
		times, err := parseCron(w.Start)
		if err != nil {
			continue
		}
		opens := times.Next(now.Add(-time.Duration(w.Minutes) * time.Minute).In(zone))
		if !opens.IsZero() && (at.IsZero() || opens.Before(at)) {
			at = opens
		}
	}
	if !at.IsZero() && at.Before(now) {
		return now
	}
	return at
}

var (
	crontab = cron.MustNewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.DowOrDom)
	awsCron = cron.MustNewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Year | cron.Extended)
	// awsWeekday is the number of a day in the field for days of the week: not that of a week behind #, nor a step.
	awsWeekday = regexp.MustCompile(`(^|[,-])(\d+)`)
	weekdays   = []string{"1", "2", "3", "4", "5", "6", "7"}
)

// parseCron reads the five fields of a crontab, or the six of AWS, whose week begins with Sunday as 1 and which has L, W and #.
func parseCron(text string) (cron.Schedule, error) {
	fields := strings.Fields(strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(text), "cron("), ")"))
	switch {
	case strings.Contains(text, "="):
		return nil, errors.New("the time zone must be set separately")
	case len(fields) == 5:
		return crontab.Parse(strings.Join(fields, " "))
	case len(fields) != 6:
		return nil, fmt.Errorf("found %d fields: use minute, hour, day, month and day of the week, as in \"0 3 * * MON\"", len(fields))
	}
	var err error
	day := awsWeekday.ReplaceAllStringFunc(strings.ToUpper(fields[4]), func(match string) string {
		number := strings.TrimLeft(match, ",-")
		i := slices.Index(weekdays, number)
		if i < 0 {
			err = fmt.Errorf("with six fields the days of the week are 1 (Sunday) to 7, not %s", number)
		}
		return match[:len(match)-len(number)] + fmt.Sprint(i)
	})
	if err != nil {
		return nil, err
	}
	if day == "L" {
		day = "SAT"
	} else if last, ok := strings.CutSuffix(day, "L"); ok {
		day = strings.TrimSuffix(last, "#") + "#L"
	}
	fields[4] = day
	return awsCron.Parse(strings.Join(fields, " "))
}
