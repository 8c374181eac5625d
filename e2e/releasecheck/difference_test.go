package releasecheck

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// linesShown of each side are listed. A digest stands for the rest.
const linesShown = 12

var (
	timePattern     = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)`)
	fractionPattern = regexp.MustCompile(`\d+\.\d{7,}`)
)

// mask hides the times of the run, and the digits that depend on the order of additions.
func mask(line string, began time.Time) string {
	line = timePattern.ReplaceAllStringFunc(line, func(text string) string {
		if at, err := time.Parse(time.RFC3339, text); err == nil && at.Sub(began).Abs() < 48*time.Hour {
			return "NOW"
		}
		return text
	})
	return fractionPattern.ReplaceAllStringFunc(line, func(text string) string {
		x, _ := strconv.ParseFloat(text, 64)
		return strconv.FormatFloat(x, 'g', 9, 64)
	})
}

// keepFields removes the fields of a JSON value whose paths keep rejects.
func keepFields(value any, path string, keep func(path string) bool) {
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			keepFields(item, path, keep)
		}
	case map[string]any:
		maps.DeleteFunc(v, func(name string, _ any) bool { return !keep(path + "." + name) })
		for name, item := range v {
			keepFields(item, path+"."+name, keep)
		}
	}
}

func (r result) lines(began time.Time, keep func(path string) bool) (lines []string) {
	for line := range strings.Lines(r.stdout) {
		var object map[string]any
		if json.Unmarshal([]byte(line), &object) == nil {
			keepFields(object, "", keep)
			canonical, _ := json.Marshal(object)
			line = string(canonical)
		}
		lines = append(lines, mask(strings.TrimSpace(line), began))
	}
	return append(lines, fmt.Sprint("step exits with ", r.code))
}

// surplus returns the lines that other lacks, each after a sign.
func surplus(sign string, lines, other []string) (out []string) {
	counts := map[string]int{}
	for _, line := range other {
		counts[line]++
	}
	for _, line := range lines {
		counts[line]--
		if counts[line] < 0 {
			out = append(out, sign+" "+line)
		}
	}
	if len(out) <= linesShown {
		return out
	}
	digest := sha256.Sum256([]byte(strings.Join(out, "\n")))
	return append(out[:linesShown], fmt.Sprintf("%s and %d more, digest %x", sign, len(out)-linesShown, digest[:6]))
}

// difference returns "" if the results agree.
func difference(before, after result, began time.Time) string {
	released := map[string]bool{}
	a := before.lines(began, func(path string) bool {
		released[path] = true
		return true
	})
	b := after.lines(began, func(path string) bool { return released[path] || len(released) == 0 })
	changed := slices.Concat(surplus("-", a, b), surplus("+", b, a))
	if len(changed) == 0 && !slices.Equal(a, b) {
		return "the order of the lines differs"
	}
	return strings.Join(changed, "\n")
}

func TestOnlyCompatibleOutputsAgree(t *testing.T) {
	began := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		before, after string
		agree         bool
	}{
		{`{"a":[{"b":1}]}`, `{"new":1,"a":[{"b":1,"new":2}]}`, true},
		{"0.3", "0.30000000000000004", true},
		{"2027-01-01T00:00:01Z", "2027-01-01T00:00:02.5Z", true},
		{"2026-01-01T00:00:01Z", "2026-01-01T00:00:02Z", false},
		{`{"a":1,"b":2}`, `{"a":1}`, false},
		{`{"a":0}`, `{"a":null}`, false},
		{"a,b", "a,b,c", false},
		{"a\nb", "b\na", false},
		{"a", "a\na", false},
	} {
		if got := difference(result{stdout: c.before}, result{stdout: c.after}, began); (got == "") != c.agree {
			t.Errorf("%q and %q: the difference is %q, want agreement: %t", c.before, c.after, got, c.agree)
		}
	}
	if difference(result{}, result{code: 1}, began) == "" {
		t.Error("different exit codes agree")
	}
}
