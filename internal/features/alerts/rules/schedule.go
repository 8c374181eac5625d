package rules

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/zone"
)

const (
	second = int64(time.Second / time.Microsecond)
	minute = 60 * second

	dayMinutes  = 24 * 60
	weekMinutes = 7 * dayMinutes
	// epochMinute is the minute of the week at the Unix epoch, a Thursday. Weeks begin on Sunday.
	epochMinute = int64(time.Thursday) * dayMinutes
)

// Offset is an entry of Spec.Offsets.
type Offset = zone.Offset

// schedule is a set of weekly windows in local time.
type schedule struct {
	edges   []int64 // the minutes of the week at which a window begins or ends, ascending
	wraps   bool    // a window includes the last minute of the week
	offsets []Offset
}

// parseSchedule leaves the schedule nil if the rule always applies.
func (r *Rule) parseSchedule() error {
	if r.Schedule == "" {
		if r.TimeZone != "" {
			return errors.New("time_zone requires a schedule")
		}
		return nil
	}
	if !slices.IsSortedFunc(r.Offsets, func(a, b Offset) int { return cmp.Compare(a[0], b[0]) }) {
		return errors.New("the offsets of the time zone are not in order")
	}
	var week [weekMinutes]bool
	if err := markWindows(&week, r.Schedule); err != nil {
		return err
	}
	s := &schedule{wraps: week[weekMinutes-1], offsets: r.Offsets}
	for m := range int64(weekMinutes) {
		if week[m] != week[(m+weekMinutes-1)%weekMinutes] {
			s.edges = append(s.edges, m)
		}
	}
	for i, edge := range s.edges {
		length := (s.edges[(i+1)%len(s.edges)] - edge + weekMinutes) % weekMinutes
		if week[edge] && length*minute > r.For.Microseconds() {
			r.schedule = s
		}
	}
	if r.schedule == nil && len(s.edges) > 0 {
		return fmt.Errorf("for is %v: no window of the schedule is longer", r.For)
	}
	return nil
}

// markWindows reads groups of days and periods, such as "Mon-Fri 08:00-12:00, 22:00-06:00; Sun".
func markWindows(week *[weekMinutes]bool, text string) error {
	position := 1
	for group := range strings.SplitSeq(text, ";") {
		var days []int
		var periods [][2]int
		for word := range strings.SplitSeq(strings.ReplaceAll(group, ",", " "), " ") {
			period, isPeriod := parsePeriod(word)
			switch more := parseDays(word); {
			case word == "":
			case isPeriod:
				periods = append(periods, period)
			case more == nil:
				return fmt.Errorf("schedule, character %d: found %.40q, expected days such as Mon-Fri or a period such as 22:00-06:00", position, word)
			case periods != nil:
				return fmt.Errorf(`schedule, character %d: days must precede their periods: separate groups with ";"`, position)
			default:
				days = append(days, more...)
			}
			position += len(word) + 1
		}
		if days == nil && periods == nil {
			return fmt.Errorf("schedule, character %d: expected days or a period", position-1)
		}
		markGroup(week, days, periods)
	}
	return nil
}

func markGroup(week *[weekMinutes]bool, days []int, periods [][2]int) {
	if periods == nil {
		periods = [][2]int{{0, dayMinutes}}
	}
	for day := range 7 {
		if days != nil && !slices.Contains(days, day) {
			continue
		}
		for _, period := range periods {
			for m := period[0]; m < period[1]; m++ {
				week[(day*dayMinutes+m)%weekMinutes] = true
			}
		}
	}
}

func parseDays(word string) []int {
	from, to, isRange := strings.Cut(word, "-")
	if !isRange {
		to = from
	}
	day, last := weekday(from), weekday(to)
	if day < 0 || last < 0 {
		return nil
	}
	days := []int{last}
	for ; day != last; day = (day + 1) % 7 {
		days = append(days, day)
	}
	return days
}

func weekday(word string) int {
	for day := range 7 {
		if name := time.Weekday(day).String(); strings.EqualFold(word, name) || strings.EqualFold(word, name[:3]) {
			return day
		}
	}
	return -1
}

// parsePeriod returns minutes from the start of the day. An overnight period ends on the next day.
func parsePeriod(word string) (period [2]int, ok bool) {
	from, to, _ := strings.Cut(word, "-")
	if from == to {
		return period, false
	}
	if to == "24:00" {
		to = "00:00"
	}
	for i, text := range []string{from, to} {
		t, err := time.Parse("15:04", text)
		if err != nil {
			return period, false
		}
		period[i] = t.Hour()*60 + t.Minute()
	}
	if period[1] <= period[0] {
		period[1] += dayMinutes
	}
	return period, true
}

// at reports whether a time is in a window, and the next time at which that may change.
func (s *schedule) at(t int64) (active bool, next int64) {
	const week = weekMinutes * minute
	local, next := t, int64(math.MaxInt64)
	if len(s.offsets) > 0 {
		i := sort.Search(len(s.offsets), func(i int) bool { return s.offsets[i][0]*second > t })
		if local += s.offsets[max(i-1, 0)][1] * second; i < len(s.offsets) {
			next = s.offsets[i][0] * second
		}
	}
	local = ((local+epochMinute*minute)%week + week) % week
	passed, _ := slices.BinarySearch(s.edges, local/minute+1)
	edge := s.edges[0] + weekMinutes
	if passed < len(s.edges) {
		edge = s.edges[passed]
	}
	return s.wraps != (passed%2 == 1), min(next, t+edge*minute-local)
}

// first returns the earliest time from t on that is inside a window, or outside.
func (s *schedule) first(t int64, inside bool) int64 {
	for {
		active, next := s.at(t)
		if active == inside {
			return t
		}
		t = next
	}
}

// window returns the earliest part of a window from t on that is longer than a duration.
func (s *schedule) window(t int64, longerThan time.Duration) (start, end int64) {
	for end = t; ; {
		start = s.first(end, true)
		if end = s.first(start, false); end-start > longerThan.Microseconds() {
			return start, end
		}
	}
}
