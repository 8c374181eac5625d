package console

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/spreadsheet"
)

const (
	metricLabel = "__name__"
	deviceLabel = "device_id"
)

func queryRange(v *visit, expression string, w window) (v1.PromQLResult, error) {
	return v.api.PromQL(v.ctx(), client.PromQLQuery{Expr: expression, From: w.from, To: w.to, Step: w.step, MaxAge: w.maxAge, Timeout: panelTimeout})
}

// evaluate adds a line for each series of a PromQL expression.
func (l *lines) evaluate(v *visit, p *panel) error {
	w, rest, end := v.console.pacer.begin(p)
	result, err := queryRange(v, p.PromQL, w)
	end()
	if err != nil {
		return err
	}
	l.begin(w)
	l.Notes = append(l.Notes, fmt.Sprintf("Evaluated every %s.", formatDuration(w.step)))
	if rest > 0 {
		l.Notes = append(l.Notes, fmt.Sprintf("This slow query is refreshed about every %s.", formatDuration(rest)))
	}
	for _, note := range slices.Concat(result.Warnings, result.Infos) {
		l.Notes = append(l.Notes, sentence(visible(note)))
	}
	shown := result.Series[:min(len(result.Series), linesMax)]
	if len(shown) < len(result.Series) {
		l.Notes = append(l.Notes, fmt.Sprintf("Only the first %d of %s series are shown: narrow the selection, or aggregate.", linesMax, count(len(result.Series))))
	}
	names, omitted := distinguishingLabels(shown), 0
	for _, s := range shown {
		one := &line{Label: cmp.Or(seriesLabel(s.Labels, names), clip(60, visible(p.PromQL))), Rows: [][2]v1.Float{}}
		p.assignAxis(one, "", slices.Collect(maps.Values(s.Labels))...)
		for _, p := range s.Points {
			if math.IsNaN(p.Value) || math.IsInf(p.Value, 0) {
				omitted++
				continue
			}
			one.Rows = append(one.Rows, [...]v1.Float{v1.Float(p.Time.UnixMilli()), v1.Float(p.Value)})
		}
		l.Lines = append(l.Lines, one)
	}
	if omitted > 0 {
		l.Notes = append(l.Notes, fmt.Sprintf("Not drawn: %s.", plural(omitted, "NaN or infinite value")))
	}
	return nil
}

func labelNames(all []v1.PromQLSeries) []string {
	names := map[string]bool{}
	for _, s := range all {
		for name := range s.Labels {
			names[name] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// distinguishingLabels returns the labels that a legend needs. A series has all attributes of its device, which are too many.
func distinguishingLabels(all []v1.PromQLSeries) (out []string) {
	names := labelNames(all)
	if i := slices.Index(names, deviceLabel); i >= 0 {
		names = slices.Insert(slices.Delete(names, i, i+1), 0, deviceLabel)
	}
	distinct := 0
	for _, name := range names {
		labels := map[string]bool{}
		for _, s := range all {
			labels[seriesLabel(s.Labels, append(out, name))] = true
		}
		if len(labels) > max(distinct, min(1, len(all)-1)) {
			out, distinct = append(out, name), len(labels)
		}
	}
	return out
}

func seriesLabel(labels map[string]string, names []string) string {
	var out []byte
	for _, name := range names {
		value := cmp.Or(labels[name], `""`)
		if name != deviceLabel && name != metricLabel || labels[name] == "" {
			value = name + "=" + value
		}
		out = append(append(out, ' '), visible(value)...)
	}
	return string(bytes.TrimSpace(out))
}

// downloadPromQL writes all series of an expression as CSV, with a column for each label.
func downloadPromQL(v *visit, p *panel) (answer, error) {
	result, err := queryRange(v, p.PromQL, windowOf(p))
	if err != nil {
		return nil, err
	}
	names := labelNames(result.Series)
	row := []string{"time"}
	for _, name := range names {
		row = append(row, spreadsheet.Protect(name))
	}
	return attachment{name: "query.csv", contentType: "text/csv; charset=utf-8", copy: func(to io.Writer) error {
		w := csv.NewWriter(to)
		row = append(row, "value")
		_ = w.Write(row) // errors persist until w.Error
		for _, s := range result.Series {
			for i, name := range names {
				row[i+1] = spreadsheet.Protect(s.Labels[name])
			}
			for _, point := range s.Points {
				row[0], row[len(row)-1] = point.Time.Format(time.RFC3339Nano), strconv.FormatFloat(point.Value, 'g', -1, 64)
				_ = w.Write(row)
			}
		}
		w.Flush()
		return w.Error()
	}}, nil
}
