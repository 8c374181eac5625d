package aggregate

import (
	"slices"

	"github.com/sluice-iot/sluice/shard/query/interpret"
)

const (
	// assumptionsMax series are named per page. They have a list of their own, so that they cannot displace a warning about missing data.
	assumptionsMax = 5
	// negligibleDip is the share of an increase up to which a last step back is not reported.
	negligibleDip = 0.01
)

// assume keeps the first assumption that concerns the range.
func (s *series) assume(a interpret.Assumption) {
	if a.Time < s.e.To && s.counter.Newest() >= s.e.From && s.assumed.Meaning == "" {
		s.assumed = a
	}
}

// reportAssumption names a finished counter whose increase depends on an assumption.
func (s *series) reportAssumption() {
	c, e := &s.counter, s.e
	if dip := c.Dip(); c.Inferred() && dip.Meaning != "" {
		total := 0.0
		for i := range s.cells {
			total += s.cells[i].increase
		}
		if dip.From-dip.To > negligibleDip*total {
			s.assume(dip)
		}
	}
	a := s.assumed
	if a.Meaning == "" || len(e.outcome.Assumptions) > assumptionsMax {
		return
	}
	text := a.Describe(e.device.id, s.sensor)
	if c.Inferred() {
		text += ": declare its type in a setting of kind sensor"
	}
	e.outcome.Assumptions = append(e.outcome.Assumptions, text)
}

// firstAssumptions returns those that a page shows.
func firstAssumptions(all []string) []string {
	all = slices.Compact(slices.Sorted(slices.Values(all)))
	if len(all) > assumptionsMax {
		return append(all[:assumptionsMax], "further series depend on assumptions")
	}
	return all
}
