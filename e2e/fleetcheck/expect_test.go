package fleetcheck

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/bench/reference"
)

// expectation returns an error if an output is wrong.
type expectation func(output) error

// matches expects a regular expression, after each run of whitespace in the output is reduced to one space.
func matches(format string, args ...any) expectation {
	pattern := regexp.MustCompile(fmt.Sprintf(format, args...))
	return func(out output) error {
		if text := strings.Join(strings.Fields(out.text), " "); !pattern.MatchString(text) {
			return fmt.Errorf("the output does not match %s: %.1500s", pattern, text)
		}
		return nil
	}
}

func near(got, want float64) bool { return math.Abs(got-want) <= 1e-9*max(1, math.Abs(want)) }

func timestamp(seconds int64) string {
	return time.Unix(seconds, 0).UTC().Format("2006-01-02T15:04:05.000000Z")
}

// rows splits a table or simple CSV into fields, and drops the header.
func rows(text string) (out [][]string) {
	_, body, _ := strings.Cut(text, "\n")
	for line := range strings.Lines(body) {
		out = append(out, strings.Fields(strings.ReplaceAll(line, ",", " ")))
	}
	return out
}

// parseTable reads rows that have a time, optionally a group and the sensor, and a value at the end. It skips null values.
func parseTable(text, sensor string) (answer reference.Answer, values []float64, _ error) {
	answer = reference.Answer{}
	for _, row := range rows(text) {
		if len(row) < 2 {
			return nil, nil, fmt.Errorf("invalid row %q", row)
		}
		value, err := strconv.ParseFloat(row[len(row)-1], 64)
		if err != nil {
			continue
		}
		var cell reference.Cell
		for _, field := range row[:len(row)-1] {
			if at, err := time.Parse(time.RFC3339, field); err == nil {
				cell.Time = at.Unix()
			} else if field != sensor {
				cell.Group += field
			}
		}
		if _, repeated := answer[cell]; repeated {
			return nil, nil, fmt.Errorf("repeated row %q", row)
		}
		answer[cell] = value
		values = append(values, value)
	}
	return answer, values, nil
}

func compare(got, want reference.Answer) error {
	if len(want) == 0 {
		return errors.New("the fleet has no data for this question")
	}
	var wrong []string
	for cell, value := range want {
		if actual, ok := got[cell]; !ok {
			wrong = append(wrong, fmt.Sprintf("%s %s: got nothing, want %v", cell.Group, timestamp(cell.Time), value))
		} else if !near(actual, value) {
			wrong = append(wrong, fmt.Sprintf("%s %s: got %v, want %v", cell.Group, timestamp(cell.Time), actual, value))
		}
	}
	for cell, value := range got {
		if _, ok := want[cell]; !ok {
			wrong = append(wrong, fmt.Sprintf("%s %s: got %v, want nothing", cell.Group, timestamp(cell.Time), value))
		}
	}
	if len(wrong) == 0 {
		return nil
	}
	slices.Sort(wrong)
	return fmt.Errorf("%d differences in %d figures, such as:\n%s", len(wrong), len(want), strings.Join(wrong[:min(5, len(wrong))], "\n"))
}

// table expects exactly the answer to a question.
func table(f reference.Fleet, q reference.Question) expectation {
	return func(out output) error {
		got, _, err := parseTable(out.text, q.Sensor)
		if err != nil {
			return err
		}
		return compare(got, f.Answer(q))
	}
}

// topTen expects the ten largest figures of an answer in descending order. Ties may be broken in any way.
func topTen(f reference.Fleet, q reference.Question) expectation {
	return func(out output) error {
		got, values, err := parseTable(out.text, q.Sensor)
		if err != nil {
			return err
		}
		want := f.Answer(q)
		largest := slices.Sorted(maps.Values(want))
		slices.Reverse(largest)
		if !slices.EqualFunc(values, largest[:10], near) {
			return fmt.Errorf("got %v, want %v", values, largest[:10])
		}
		maps.DeleteFunc(want, func(cell reference.Cell, _ float64) bool {
			_, listed := got[cell]
			return !listed
		})
		return compare(got, want)
	}
}

func sameList(got, want []string) error {
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			return fmt.Errorf("entry %d is %s, want %s", i, got[i], want[i])
		}
	}
	if len(got) != len(want) {
		return fmt.Errorf("got %d entries, want %d", len(got), len(want))
	}
	return nil
}

func TestTableRejectsWrongAnswers(t *testing.T) {
	const header, row = "site,time,sensor,avg\n", "berlin,2026-01-22T00:00:00Z,temperature,-18\n"
	want := table(reference.New(0, 1).Only("freezer-2"), firstDay(daily("temperature", reference.BySite, reference.Readings, reference.Mean)))
	must(t, want(output{text: header + row}))
	for _, body := range []string{
		"",
		row + row,
		row + strings.ReplaceAll(row, "berlin", "paris"),
		strings.ReplaceAll(row, "-18", "-18.001"),
		strings.ReplaceAll(row, "-18", "NaN"),
		strings.ReplaceAll(row, "T00", "T01"),
	} {
		if want(output{text: header + body}) == nil {
			t.Errorf("%q was accepted", body)
		}
	}
}
