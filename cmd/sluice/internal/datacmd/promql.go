package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/internal/lib/spreadsheet"
)

// PromQLCmd is the command "sluice promql".
type PromQLCmd struct {
	connect.APIFlags
	Expr     string `arg:"" name:"expression" help:"PromQL expression. Metric names are sensors; labels are device_id, group and attributes."`
	At       string `placeholder:"TIME" help:"Evaluation time: RFC 3339, a date, Unix seconds or milliseconds, or 2h for two hours ago; default: now."`
	From     string `placeholder:"TIME" help:"Evaluate at every step from this time on."`
	To       string `placeholder:"TIME" help:"End time (inclusive); default: now."`
	Step     string `placeholder:"LENGTH" help:"Time between evaluations, such as 1m or 1d; default: at most 250 steps."`
	Lookback string `placeholder:"LENGTH" help:"How long a reading stays current; default: adapts to each series."`
	listing.FormatFlag
}

// Run executes the command.
func (c *PromQLCmd) Run(ctx context.Context) error {
	q, err := c.query(time.Now())
	if err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		result, err := cl.PromQL(ctx, q)
		if refused := (*client.Error)(nil); errors.As(err, &refused) && errors.Is(err, v1.ErrInvalid) {
			return errors.New(refused.Detail)
		} else if err != nil {
			return err
		}
		for _, note := range slices.Concat(result.Warnings, result.Infos) {
			fmt.Fprintln(output.Stderr, note)
		}
		if result.Type == "string" {
			return errors.New("the expression is a string: remove the outer quotes, or write {\"NAME\"} to select a sensor")
		}
		if len(result.Series) == 0 {
			fmt.Fprintln(output.Stderr, "no series match: check the sensor names and the time with sluice device show DEVICE")
		}
		return listing.BufferedAs(c.Selected(), func(w io.Writer) error { return printPromQL(w, c.Selected(), result.Series) })
	})
}

func (c *PromQLCmd) query(now time.Time) (q client.PromQLQuery, err error) {
	switch {
	case c.At != "" && c.From+c.To+c.Step != "":
		return q, errors.New("--at cannot be combined with --from, --to or --step")
	case c.From == "" && c.To+c.Step != "":
		return q, errors.New("--to and --step need --from")
	}
	var problems [5]error
	q.Expr = c.Expr
	q.At, problems[0] = flagvalue.Time("at", c.At, now)
	q.From, problems[1] = flagvalue.Time("from", c.From, now)
	q.To, problems[2] = flagvalue.Time("to", c.To, now)
	q.Step, problems[3] = positiveLength("step", c.Step)
	q.Lookback, problems[4] = positiveLength("lookback", c.Lookback)
	if c.From != "" && c.To == "" {
		q.To = now
	}
	if c.From != "" && c.Step == "" {
		q.Step = defaultPromQLStep(q.To.Sub(q.From))
	}
	return q, errors.Join(problems[:]...)
}

func positiveLength(flag, text string) (time.Duration, error) {
	if text == "" {
		return 0, nil
	}
	d, err := duration.Parse(text)
	if err != nil || d <= 0 {
		return 0, fmt.Errorf("invalid --%s %q: use a positive duration such as 30s, 1h or 1d", flag, text)
	}
	return d, nil
}

// defaultPromQLStep returns a round step that divides a period into at most 250.
func defaultPromQLStep(period time.Duration) time.Duration {
	const day = 24 * time.Hour
	least := period / 250
	for _, step := range []time.Duration{time.Second, 15 * time.Second, time.Minute, 5 * time.Minute, 15 * time.Minute, time.Hour, 6 * time.Hour} {
		if step >= least {
			return step
		}
	}
	return (least + day - 1).Truncate(day)
}

// promQLSample is a row of the output.
type promQLSample struct {
	Time   time.Time         `json:"time"`
	Labels map[string]string `json:"labels"`
	Value  any               `json:"value"` // a number, or the string NaN, +Inf or -Inf

	number float64
}

func printPromQL(w io.Writer, format string, series []v1.PromQLSeries) error {
	item, end := listing.Printer(w, format, "samples", promQLColumns(series))
	for _, s := range series {
		for _, p := range s.Points {
			row := promQLSample{Time: p.Time, Labels: s.Labels, Value: p.Value, number: p.Value}
			if math.IsNaN(p.Value) || math.IsInf(p.Value, 0) {
				row.Value = fmt.Sprint(p.Value)
			}
			if err := item(&row); err != nil {
				return err
			}
		}
	}
	return end()
}

// promQLColumns returns the time, a column per label and the value.
func promQLColumns(series []v1.PromQLSeries) []listing.Column[promQLSample] {
	names := map[string]bool{}
	for _, s := range series {
		for name := range s.Labels {
			names[name] = true
		}
	}
	columns := []listing.Column[promQLSample]{{Name: "time", Title: "TIME", Cell: func(s *promQLSample) string { return s.Time.Format(time.RFC3339Nano) }}}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		heading := name
		if name == "time" || name == "value" || strings.HasPrefix(name, ">") { // a leading > marks a column of numbers
			heading = "label_" + name
		}
		title := strings.ToUpper(output.Printable(heading))
		if name == "__name__" {
			title = "SENSOR"
		}
		columns = append(columns, listing.Column[promQLSample]{Name: spreadsheet.Protect(heading), Title: title, Cell: func(s *promQLSample) string { return s.Labels[name] }})
	}
	return append(columns,
		listing.Column[promQLSample]{Name: ">value", Cell: func(s *promQLSample) string { return strconv.FormatFloat(s.number, 'f', -1, 64) }},
		listing.Column[promQLSample]{Title: ">VALUE", Cell: func(s *promQLSample) string { return output.Number(s.number) }})
}
