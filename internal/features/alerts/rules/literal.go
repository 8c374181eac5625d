package rules

import (
	"errors"
	"strings"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

var errUnconverted = errors.New("withheld, because the condition holds only by comparing a quoted literal with a number: save the rule again")

// misreads reports whether a rule from before ConvertingVersion opens only because it does not convert its literals. For such a rule,
// POWER != "ON" holds for a plug that is on, since ingest has stored a number.
func (s *State) misreads(at device.At, dev uint32, q queued) bool {
	r := q.rule
	if q.onClear || r.Health || r.Version == ConvertingVersion || !strings.ContainsAny(r.Condition, `"'`) || s.replaysWithoutLiteralChecks() {
		return false
	}
	parse := filter.ParseRuleCondition
	if r.Version == 0 {
		parse = filter.ParseCondition
	}
	intended, err := parse(r.Condition)
	if err != nil || !intended.ConvertLiterals() {
		return false
	}
	return s.holds(dev, s.load(dev), r, &progress{}, at.Now) && intended.Holds(s.live.values) == nil
}
