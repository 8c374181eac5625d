package reference

import (
	"time"
)

// Storm is a heat wave that reaches a fifth of the fleet at once. Meanwhile one other device catches fire.
type Storm struct {
	All     Fleet // the devices that report
	Hot     Fleet
	Burning *Device
}

// The conditions of the storm's alerts.
const (
	HeatCondition = "ambient - inlet > coalesce(attributes.tolerance, 10)"
	FireCondition = "bit(faults, 3)"
	DoorCondition = "ajar = true"
)

// Storm selects the hot devices across all sites, models and quirks.
func (f Fleet) Storm() Storm {
	s := Storm{All: f.Where(func(d *Device) bool { return d.Live != nil })}
	hot := len(f.Where(func(d *Device) bool { return d.Live != nil || d.Retired })) / 5
	for i := range hot {
		s.Hot = append(s.Hot, s.All[i*len(s.All)/hot])
	}
	s.Burning = s.All[len(s.All)-1] // it reports last
	return s
}

// Messages returns one line of JSON for each device, during the storm or outside it.
func (s *Storm) Messages(now time.Time, raging bool) (lines [][]byte) {
	hot := map[*Device]bool{}
	for _, d := range s.Hot {
		hot[d] = raging
	}
	for _, d := range s.All {
		report := *d
		report.Live = []Reading{
			number("ambient", choose(hot[d], 41.0, 22)), number("inlet", 20), number("faults", choose(raging && d == s.Burning, 9.0, 5)),
		}
		lines = append(lines, report.AppendLive(nil, now))
	}
	return lines
}

// Flaps returns the messages with which the flapper opens and closes its door so many times.
func Flaps(now time.Time, times int) (lines [][]byte) {
	d := flapper()
	for n := range 2 * times {
		d.Live = []Reading{boolean("ajar", n%2 == 0)}
		lines = append(lines, d.AppendLive(nil, now.Add(time.Duration(n-2*times)*time.Millisecond)))
	}
	return lines
}
