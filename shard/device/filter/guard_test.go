package filter

import (
	"cmp"
	"slices"
	"testing"
)

func TestMergedGuardsExcludeOnlyConditionsThatDoNotHold(t *testing.T) {
	for _, texts := range [][]string{
		{"a - b > 2", "a - b >= 3 and b > 0", "not a - b > -4", "a - b <= -2 - 1"},
		{"bit(a, 1)", "bit(a, 2) and b < 1", "a > 8"},
		{"abs(a) / b < -1", "not (abs(a) / b < 2 or b = 1)"},
	} {
		var guard *Guard
		var conditions []*Condition
		for _, text := range texts {
			c, err := ParseRuleCondition(text)
			if err != nil {
				t.Fatal(err)
			}
			own := c.Required()[0].Guard()
			if guard = cmp.Or(guard, own); own == nil || !guard.Merge(own) {
				t.Fatalf("%s does not share the guard of %s", text, texts[0])
			}
			conditions = append(conditions, c)
		}
		excluded := 0
		for n := range 40 * 10 {
			values := []Latest{{HasNumber: true, Number: float64(n/10-20) / 2}, {HasNumber: n%10 > 0, Number: float64(n%10 - 5)}}
			if !guard.Excludes(values) {
				continue
			}
			excluded++
			if i := slices.IndexFunc(conditions, func(c *Condition) bool { return c.Holds(values) != nil }); i >= 0 {
				t.Errorf("%s holds for %v, which its guard excludes", texts[i], values)
			}
		}
		if excluded < 50 {
			t.Errorf("%q: only %d values are excluded", texts, excluded)
		}
	}
}
