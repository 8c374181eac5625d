package filter

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestConditionsOnReadings(t *testing.T) {
	latest := map[string]Latest{
		"t": {HasNumber: true, Number: -12}, "door": {HasNumber: true, Number: 1}, "state": {IsText: true, Text: "error 7"},
		"flow rate": {HasNumber: true, Number: 3}, "id": {HasNumber: true, Number: 4}, "mixed": {HasNumber: true, Number: 5, IsText: true, Text: "n/a"},
	}
	for text, want := range map[string]bool{
		`t > -15`: true, `t>=-12 and t<=-12`: true, `t < -12`: false, `not t < -12`: true, `not not t < -12`: false,
		`door = true`: true, `door != false`: true, `door = 1`: true, `door = "true"`: false,
		`state like "error*"`: true, `not state like "error*"`: false, `state in ("ok", "error 7")`: true, `not state in ("ok", "off")`: true,
		`sensors."flow rate" = 3 and sensors.id = 4`: true,
		`absent != 1`: false, `not absent = 1`: false, `not (absent > 1 or t > 0)`: false, `not (absent > 1 and t > 0)`: true, `absent > 1 or t < 0`: true,
		`mixed > 4`: true, `mixed = 5`: false, `mixed = "n/a"`: true, `state > 0`: false, `not state > 0`: false,
	} {
		c, err := ParseCondition(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		var values []Latest
		for _, sensor := range c.Sensors {
			values = append(values, latest[sensor])
		}
		if got := c.Holds(values) != nil; got != want {
			t.Errorf("%s is %t, want %t", text, got, want)
		}
	}
}

func TestInvalidConditionsHavePositionAndCause(t *testing.T) {
	for text, want := range map[string]string{
		``:                      "character 1: found end of input, expected a sensor",
		`t >`:                   "character 4: found end of input, expected a number",
		`t > -15C`:              `character 5: found "-15C", expected a number`,
		`t > "1"`:               "character 5: found \"1\", expected a number",
		`t > NaN`:               "character 5",
		`t == 1`:                `character 4: found "="`,
		`door`:                  "character 5: found end of input, expected a comparison",
		`mode = on`:             "character 8: found \"on\", expected a number, true, false or a quoted string",
		`-15 < t`:               "character 1: found \"-15\", expected a sensor",
		`t > 1 and group = "a"`: "character 11: group is not a reading",
		`t in (1,)`:             "character 9",
		`t like 1`:              "character 8: found \"1\", expected a quoted pattern",
		`sensors. > 1`:          "character 1: a sensor name has",
		`t > 1 for 10m`:         `character 7: found "for"`,
	} {
		if _, err := ParseCondition(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
	if _, err := ParseSelector(`group = "a" and last_seen < -1h`); err == nil || !strings.Contains(err.Error(), "character 17") {
		t.Errorf("a selector that depends on time gives %v", err)
	}
}

// checkCondition demands an error with a position in the text, or a condition that is false without readings.
func checkCondition(t *testing.T, text string) (valid bool) {
	c, err := ParseCondition(text)
	if err != nil {
		if syntax, ok := errors.AsType[*Error](err); !ok || syntax.At < 1 || syntax.At > len(text)+1 {
			t.Fatalf("%q: %v", text, err)
		}
		return false
	}
	if c.Holds(make([]Latest, len(c.Sensors))) != nil {
		t.Fatalf("%q holds without readings", text)
	}
	return true
}

func TestDamagedConditions(t *testing.T) {
	rnd, valid := rand.New(rand.NewPCG(1, 2)), 0
	words := strings.Fields(`not ( a > 1 or b in ( "x" , true ) ) and not sensors. "c" like "y*"`)
	for range 5000 {
		text := append([]string(nil), words...)
		for range rnd.IntN(3) {
			text[rnd.IntN(len(text))] = words[rnd.IntN(len(words))]
		}
		if checkCondition(t, strings.Join(text, " ")) {
			valid++
		}
	}
	if valid < 1000 || valid > 4000 {
		t.Errorf("%d of 5000 conditions are valid", valid)
	}
}

func FuzzCondition(f *testing.F) {
	f.Add(`not (t > -15 or mode in ("a", true)) and sensors."x y" like "e*"`)
	f.Fuzz(func(t *testing.T, text string) { checkCondition(t, text) })
}
