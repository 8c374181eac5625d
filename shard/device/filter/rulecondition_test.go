package filter

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

var ruleConditions = map[string]bool{
	"a - b > 8": false, "a - b >= 8": true, "a -b = 8": true, "(a)-b = 8": true, "a-b = 1": true, "a+b > 0": false,
	"a - b * 2 < 0": true, "(a - b) * 2 = 16": true, "((a - b) / 2 = 4 and (a > b))": true, "8 < b": true,
	"abs(b - a) = 8": true, "-abs(a) < 0": true, "max(a, b, 20) = 20": true, "min(a, b) = b": true,
	"bit(word, 1)": true, "not bit(word, 0)": true, "bit(word, 15) = true": true, "bit(a, 0) = 0": false,
	"a > attributes.none": false, "not a > attributes.none": false, "a != none": false, "a > coalesce(attributes.none, 8)": true,
	"a / (b - b) > 0": false,
}

func valuesOf(c *Condition) (values []Latest) {
	for _, name := range c.Sensors {
		x, ok := map[string]float64{"a": 16.1, "b": 8.1, "a-b": 1, "word": -32766}[name]
		values = append(values, Latest{Number: x, HasNumber: ok})
	}
	return values
}

func TestRuleConditions(t *testing.T) {
	for text, want := range ruleConditions {
		if c, err := ParseRuleCondition(text); err != nil || (c.Holds(valuesOf(c)) != nil) != want {
			t.Errorf("%s is not %v: %v", text, want, err)
		}
	}
}

func TestRuleConditionErrorsHavePositionAndCause(t *testing.T) {
	for text, want := range map[string]string{
		"a - > 1":          `5: found ">"`,
		"avg(a) > 1":       "1: unknown function",
		"a > 8C":           "5: invalid number",
		"a / 0 > 1":        "5: division by zero",
		"bit(a, 64)":       `8: found "64", expected a bit number`,
		"change(a) > 1":    `9: found ")", expected "," and a duration`,
		"a == 4":           "3: unknown operator",
		"a & 4 = 4":        "3: unknown operator",
		"a > shadow.limit": "5: invalid shadow value",
		"1 < 2":            "1: the comparison has only numbers",
		"last_seen > 1h":   `13: found "1h"`,
	} {
		if _, err := ParseRuleCondition(text); err == nil || !strings.Contains(err.Error(), "character "+want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

// A condition of the earlier language keeps its meaning.
func FuzzRuleCondition(f *testing.F) {
	for text := range ruleConditions {
		f.Add(text)
	}
	f.Add(`battery < 1 and not (-x in (1, "a") or 2nd like "*" or shadow.x = true or sensors."a b" != -1e3)`)
	f.Add(`change(a, 1h) > shadows.n.desired.x and attributes."a b" = "c" or last_seen < -1d and group in ("g")`)
	f.Fuzz(func(t *testing.T, text string) {
		if c, err := ParseRuleCondition(text); err == nil {
			c.Holds(valuesOf(c))
		} else if syntax, ok := errors.AsType[*Error](err); !ok || syntax.At < 1 || syntax.At > len(text)+1 {
			t.Fatalf("%q: %v has no valid position", text, err)
		}
		old, err := ParseCondition(text)
		if err != nil || len(QualifySensors(text)) > textBytesMax {
			return
		}
		c, err := ParseRuleCondition(QualifySensors(text))
		if err != nil || !slices.Equal(c.Inputs, old.Inputs) || (c.Holds(valuesOf(c)) == nil) != (old.Holds(valuesOf(old)) == nil) {
			t.Fatalf("%q changes its meaning: %v", text, err)
		}
	})
}
