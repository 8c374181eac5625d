package notify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
)

const (
	siteAttribute = "site"
	countsMax     = 100 // entries of a list of totals
	countLinesMax = 15  // of those, in a text
)

// totals count the alerts of a notification's group, including those that follow in other requests.
type totals struct {
	Firing   int     `json:"firing"`
	Resolved int     `json:"resolved"`
	Problems []count `json:"problems"` // by rule or cause, and sensor
	Sites    []count `json:"sites"`
}

type count struct {
	Name     string `json:"name"`
	Sensor   string `json:"sensor,omitempty"`
	Grade    string `json:"grade"` // the highest
	Firing   int    `json:"firing"`
	Resolved int    `json:"resolved"`
	severity float64
}

type countKey struct{ name, sensor string }

func problemOf(a *alertlog.Alert) countKey {
	return countKey{cmp.Or(a.Rule(), a.Cause, "finding"), a.Sensor}
}

func siteOf(a *alertlog.Alert) string {
	site, _ := a.Attributes.Value(siteAttribute)
	return site
}

func (c count) plus(other count) count {
	c.Firing += other.Firing
	c.Resolved += other.Resolved
	c.severity = max(c.severity, other.severity)
	c.Grade = anomaly.Grade(c.severity)
	return c
}

func totalsOf(alerts []*alertlog.Alert) *totals {
	var all count
	problems, sites := map[countKey]count{}, map[countKey]count{}
	for _, a := range alerts {
		one := count{Firing: 1, severity: a.Severity}
		if a.Ended != 0 {
			one.Firing, one.Resolved = 0, 1
		}
		problem, site := problemOf(a), countKey{name: siteOf(a)}
		all = all.plus(one)
		problems[problem] = problems[problem].plus(one)
		sites[site] = sites[site].plus(one)
	}
	return &totals{all.Firing, all.Resolved, sortCounts(problems), sortCounts(sites)}
}

// totalsByGroup returns nil unless the receiver gets a group in several requests that have totals.
func (r *receiver) totalsByGroup(list []*due) map[string]*totals {
	if !r.kind.hasTotals {
		return nil
	}
	groups, out := map[string][]*alertlog.Alert{}, map[string]*totals{}
	for _, d := range list {
		groups[d.group] = append(groups[d.group], &d.Alert)
	}
	for key, alerts := range groups {
		out[key] = totalsOf(alerts)
	}
	return out
}

func sortCounts(counts map[countKey]count) (list []count) {
	for key, c := range counts {
		c.Name, c.Sensor = key.name, key.sensor
		list = append(list, c)
	}
	slices.SortFunc(list, func(a, b count) int {
		return cmp.Or(cmp.Compare(b.severity, a.severity), b.Firing-a.Firing, b.Resolved-a.Resolved,
			strings.Compare(a.Name, b.Name), strings.Compare(a.Sensor, b.Sensor))
	})
	return foldCounts(list, countsMax)
}

// foldCounts sums up the end of a long list in its last entry.
func foldCounts(list []count, limit int) []count {
	if len(list) <= limit {
		return list
	}
	rest := count{Name: "(others)"}
	for _, c := range list[limit-1:] {
		rest = rest.plus(c)
	}
	return append(slices.Clone(list[:limit-1]), rest)
}

func (t *totals) text() string {
	text := countsText("By problem", t.Problems)
	if len(t.Sites) > 1 || t.Sites[0].Name != "" {
		text += countsText("By site", t.Sites)
	}
	return text
}

func countsText(heading string, list []count) string {
	text := heading + ":\n"
	for _, c := range foldCounts(list, countLinesMax) {
		name := cmp.Or(c.Name, "(none)")
		if c.Sensor != "" {
			name += ", " + c.Sensor
		}
		var numbers []string
		if c.Firing > 0 {
			numbers = append(numbers, fmt.Sprintf("%d firing", c.Firing))
		}
		if c.Resolved > 0 {
			numbers = append(numbers, fmt.Sprintf("%d resolved", c.Resolved))
		}
		text += fmt.Sprintf("  %s: %s (%s)\n", clip(oneLine(name), nameBytesMax), strings.Join(numbers, ", "), c.Grade)
	}
	return text + "\n"
}
