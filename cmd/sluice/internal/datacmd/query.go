package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/view"
	"github.com/sluice-iot/sluice/internal/features/query"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/telemetry"
)

// QueryCmd is the command "sluice query".
type QueryCmd struct {
	connect.APIFlags
	Device  []string `arg:"" optional:"" help:"Device ids. With several devices, each reading includes its device id."`
	Where   string   `placeholder:"EXPRESSION" help:"Select devices by filter instead of by id, such as attributes.model = \"x1\"."`
	Sensor  []string `sep:"none" placeholder:"NAME" help:"Only this sensor; may be repeated."`
	From    string   `placeholder:"TIME" help:"Start time: RFC 3339, a date, Unix seconds or milliseconds, or 2h for two hours ago."`
	To      string   `placeholder:"TIME" help:"End time (exclusive)."`
	Limit   int      `default:"1000" help:"Maximum number of readings or buckets; 0 for all, the default in a pipe or file."`
	Order   string   `default:"asc" enum:"asc,desc" help:"Sort order: asc (oldest first) or desc (newest first)."`
	Step    string   `placeholder:"LENGTH" help:"Aggregate readings into buckets of this size: 30s, 1m, 1h, 1d, 1w, 1mo, or all for a single bucket."`
	TZ      string   `name:"tz" placeholder:"ZONE" help:"Time zone for dates and for aligning buckets, such as Europe/Berlin."`
	Agg     string   `placeholder:"LIST" help:"Aggregates: avg, min, max, last, count (defaults), sum, first, increase, twa, integral, p95, duration:STATE, share:STATE."`
	Fill    string   `placeholder:"VALUE" help:"Also print buckets without readings, filled with null, previous, linear or a number."`
	By      []string `placeholder:"FIELD" help:"Combine devices by attributes, tags or group; sensor alone combines all. Selects all devices by default."`
	Top     int      `placeholder:"N" help:"Per bucket and sensor, print only the N devices or groups with the highest first aggregate."`
	Bottom  int      `placeholder:"N" help:"Like --top, for the lowest values."`
	Include string   `placeholder:"LIST" help:"Also print text states (text), bad, stale or uncertain values (bad), or both (text,bad). Tables always show text."`

	Offset       string `placeholder:"DURATION" help:"Start buckets later by the local clock: 6h for days from 06:00, 12d for months from the 13th."`
	MaxHold      string `placeholder:"DURATION" help:"How long a reading stays in force for twa, integral, duration, share and --fill, such as 15m."`
	AttributesAt string `default:"" enum:",now,reading" placeholder:"now|reading" help:"--by uses the attributes at the time of each reading; now takes the current ones, and reading shows gaps as (unknown)."`
	Partial      bool   `help:"Let --by, --top and --bottom omit the devices and periods that cannot be computed, with warnings."`
	listing.FormatFlag

	zone *time.Location // TZ, UTC without
}

// Run executes the command.
func (c *QueryCmd) Run(ctx context.Context) error {
	q, err := c.question()
	if err != nil {
		return err
	}
	now := time.Now()
	if q.From, err = flagvalue.TimeIn("from", c.From, now, c.zone); err != nil {
		return err
	}
	if q.To, err = flagvalue.TimeIn("to", c.To, now, c.zone); err != nil {
		return err
	}
	if c.Limit < 0 {
		return errors.New("--limit must not be negative: use 0 for all readings")
	}
	if c.Limit > 0 && c.Limit < v1.ReadingsLimitMax {
		q.Page = min(c.Limit+1, listing.PageMax) // one more tells whether there are more
	}
	if c.Step != "" && (c.Limit == 0 || c.Limit >= listing.PageMax) {
		q.Page = v1.ReadingsLimitMax // each page may repeat the work for a whole group
	}
	more := false
	err = listing.BufferedAs(c.Selected(), func(w io.Writer) error {
		return c.With(func(cl *client.Client) (err error) {
			more, err = c.print(ctx, cl, q, w)
			return err
		})
	})
	if err == nil && more {
		then := ", --from continues"
		if c.several() {
			then = "" // with the other devices
		}
		fmt.Fprintf(output.Stderr, "output truncated: --limit 0 shows all%s\n", then)
	}
	return err
}

// question is what does not depend on the present time.
func (c *QueryCmd) question() (client.ReadingsQuery, error) {
	q := client.ReadingsQuery{Devices: c.Device, Where: c.Where, Sensors: c.Sensor, Desc: c.Order == "desc"}
	switch {
	case len(c.Device) == 0 && c.Where == "" && !c.acrossDevices():
		return q, errors.New("expected \"<device>\": specify one or more device ids, or --where")
	case len(c.Device) > 0 && c.Where != "":
		return q, flagvalue.ErrSelection
	case c.Partial && !c.acrossDevices():
		return q, errors.New("--partial applies only to --by, --top and --bottom")
	case !c.several():
		q.Device = c.Device[0]
	}
	var err error
	if c.zone, err = time.LoadLocation(c.TZ); err != nil {
		return q, fmt.Errorf("invalid --tz %s: use a time zone name such as Europe/Berlin", c.TZ)
	}
	if q.Include, err = c.include(); err != nil {
		return q, err
	}
	if c.Step == "" {
		switch {
		case c.Agg != "":
			return q, errors.New("--agg needs a step: add --step 1m, for example")
		case c.Offset != "":
			return q, errors.New("--offset needs a step: add --step 1d, for example")
		case c.TZ != "":
			return q, errors.New("--tz needs a step: add --step 1d, for example")
		case c.Fill != "" || c.acrossDevices():
			return q, errors.New("--fill, --by, --top and --bottom need a step: add --step 1h or --step all, for example")
		case c.MaxHold != "" || c.AttributesAt == "reading":
			return q, errors.New("--max-hold and --attributes-at need a step: add --step 1h or --step all, for example")
		}
		return q, nil
	}
	return c.withBuckets(q)
}

// withBuckets adds the flags that need a step.
func (c *QueryCmd) withBuckets(q client.ReadingsQuery) (_ client.ReadingsQuery, err error) {
	q.Partial = c.Partial
	q.OnWarning = func(text string) { fmt.Fprintln(output.Stderr, "warning:", text) }
	if c.Offset != "" {
		if q.Offset, err = duration.Parse(c.Offset); err != nil {
			return q, fmt.Errorf("invalid --offset %s: use a duration such as 6h or 12d", c.Offset)
		}
	}
	if c.MaxHold != "" {
		if q.MaxHold, err = duration.Parse(c.MaxHold); err != nil || q.MaxHold <= 0 {
			return q, fmt.Errorf("invalid --max-hold %s: use a positive duration such as 15m", c.MaxHold)
		}
	}
	if c.AttributesAt == "reading" && len(c.By) == 0 {
		return q, errors.New("--attributes-at applies only to --by: add --by site, for example")
	}
	q.AttributesAt = c.AttributesAt
	q.Fill, q.By, q.Top, q.Bottom = c.Fill, c.By, c.Top, c.Bottom
	if c.Step == v1.StepAll {
		q.Whole = true
	} else if query.ByCalendar(c.Step, c.TZ) {
		q.Calendar, q.TimeZone = c.Step, c.TZ
	} else if q.Step, err = query.ParseStep(c.Step); err != nil {
		return q, fmt.Errorf("--step: %w", err)
	}
	if q.Desc {
		return q, errors.New("--order desc cannot be combined with --step: buckets are always in ascending order")
	}
	q.Agg = v1.Aggregates()
	if c.Agg != "" {
		q.Agg = strings.Split(c.Agg, ",")
	}
	return q, nil
}

// include returns the kinds of marked readings to print. Programs that read JSON or CSV expect numbers by default.
func (c *QueryCmd) include() (telemetry.Quality, error) {
	include, err := v1.ParseInclude(c.Include, telemetry.QualityMarked)
	switch {
	case c.Step != "" && include != 0:
		return 0, errors.New("--include cannot be combined with --step, because only good numbers are aggregated: omit one, or use sluice device timeline")
	case c.Step == "" && c.Selected() == "table":
		include |= telemetry.QualityText
	}
	return include, err
}

// several reports whether the answer tells the device of each row. For one device it never did.
func (c *QueryCmd) several() bool { return len(c.Device) != 1 || c.Where != "" || c.acrossDevices() }

// acrossDevices reports whether the query groups or ranks devices.
func (c *QueryCmd) acrossDevices() bool { return len(c.By) > 0 || c.Top != 0 || c.Bottom != 0 }

// print reports whether there is more than the limit.
func (c *QueryCmd) print(ctx context.Context, cl *client.Client, q client.ReadingsQuery, w io.Writer) (more bool, err error) {
	switch buckets := len(q.Agg) > 0; {
	case len(c.By) > 0:
		return printRows(ctx, c, cl, q, w, "buckets", c.groupColumns(q.Agg), cl.GroupBuckets(ctx, q))
	case buckets && c.several():
		columns := listing.OfDevice(func(b *v1.DeviceBucket) string { return b.DeviceID }, func(b *v1.DeviceBucket) *v1.Bucket { return &b.Bucket }, c.bucketColumns(q.Agg))
		return printRows(ctx, c, cl, q, w, "buckets", columns, cl.DevicesBuckets(ctx, q))
	case buckets:
		return printRows(ctx, c, cl, q, w, "buckets", c.bucketColumns(q.Agg), cl.Buckets(ctx, q))
	case c.several():
		return printRows(ctx, c, cl, q, w, "readings", view.DeviceColumnsWith(q.Include), cl.DevicesReadings(ctx, q))
	}
	return printRows(ctx, c, cl, q, w, "readings", view.ColumnsWith(q.Include), cl.Readings(ctx, q))
}

// printRows prints up to the limit. It ends what it has begun to print before it reports devices
// that are not known.
func printRows[T any](ctx context.Context, c *QueryCmd, cl *client.Client, q client.ReadingsQuery, w io.Writer, name string, columns []listing.Column[T], rows iter.Seq2[T, error]) (more bool, err error) {
	item, end := listing.Printer(w, c.Selected(), name, columns)
	n := 0
	for r, err := range progress.Counted(c.Selected() == "json" || !progress.IntoFile(), "reading "+name, rows) {
		var unknown *client.UnknownDevicesError
		if errors.As(err, &unknown) && n > 0 {
			return false, errors.Join(end(), err)
		}
		if err != nil {
			return false, err
		}
		if c.Limit > 0 && n == c.Limit {
			more = true
			break
		}
		n++
		if err := item(&r); err != nil {
			return false, err
		}
	}
	if n == 0 {
		if err := c.nothing(ctx, cl, q); err != nil {
			return false, err
		}
	}
	return more, end()
}

// nothing says why an answer is empty: nothing in this time is an answer, no such device is
// an error.
func (c *QueryCmd) nothing(ctx context.Context, cl *client.Client, q client.ReadingsQuery) error {
	if hint := c.omitted(ctx, cl, q); hint != "" {
		fmt.Fprintln(output.Stderr, "no readings match, but", hint)
		return nil
	}
	if c.several() {
		fmt.Fprintln(output.Stderr, "no readings match")
		return nil
	}
	d, err := cl.Device(ctx, c.Device[0])
	if errors.Is(err, v1.ErrNotFound) {
		return fmt.Errorf("device %q not found: see sluice device list", c.Device[0])
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(output.Stderr, "no readings match: the device was last seen at %s, with the sensors %s\n", d.LastSeen, view.Sensors(&d))
	return nil
}

// omitted explains how to see the marked readings that an empty answer has left out. It returns "" if it finds none.
func (c *QueryCmd) omitted(ctx context.Context, cl *client.Client, q client.ReadingsQuery) string {
	if q.Include == telemetry.QualityMarked {
		return ""
	}
	q.Include, q.Page = telemetry.QualityMarked, 1
	next, stop := iter.Pull2(cl.DevicesReadings(ctx, q))
	defer stop()
	r, err, _ := next()
	marks := r.Quality & telemetry.QualityMarked
	if err != nil || marks == 0 {
		return ""
	}
	remedy := "use --include " + v1.QualityNames(marks)
	if c.Step != "" {
		remedy += " instead of --step"
	}
	if r.Status != telemetry.StatusGood {
		return fmt.Sprintf("sensor %q has %s values: %s", r.Sensor, r.Status, remedy)
	}
	return fmt.Sprintf("sensor %q has text states: %s, or sluice device timeline", r.Sensor, remedy)
}
