package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/telemetry"
)

type queryCmd struct {
	apiFlag
	Device []string `arg:"" optional:"" help:"Device id; of several, each reading comes with its device."`
	Where  string   `placeholder:"EXPRESSION" help:"In place of ids: devices that this selects, attributes.model = \"x1\" for example."`
	Sensor string   `help:"Only this sensor."`
	From   string   `placeholder:"TIME" help:"First time: RFC 3339, a date, seconds or milliseconds since 1970, or 2h for two hours ago."`
	To     string   `placeholder:"TIME" help:"End, not included."`
	Limit  int      `default:"1000" help:"Readings, or buckets, at most; 0: all."`
	Order  string   `default:"asc" enum:"asc,desc" help:"asc: oldest first; desc: latest first."`
	Step   string   `placeholder:"LENGTH" help:"Buckets of this length instead of readings: 30s, 1m, 1h, 1d, 1w, 1mo."`
	TZ     string   `name:"tz" placeholder:"ZONE" help:"Time zone in which buckets of 1d, 1w and 1mo begin: Europe/Berlin."`
	Agg    string   `placeholder:"LIST" help:"Figures of a bucket: avg,min,max,last,count; all when left out."`
	formatFlag

	zone *time.Location // TZ, UTC without
}

// pageMax is how many entries a command asks for at a time.
const pageMax = 10_000

func (c *queryCmd) Run(ctx context.Context) error {
	q, err := c.question()
	if err != nil {
		return err
	}
	now := time.Now()
	if q.From, err = timeFlagIn("from", c.From, now, c.zone); err != nil {
		return err
	}
	if q.To, err = timeFlagIn("to", c.To, now, c.zone); err != nil {
		return err
	}
	if c.Limit < 0 {
		return errors.New("limit is negative: use 0 for all readings")
	}
	if c.Limit > 0 && c.Limit < api.ReadingsLimitMax {
		q.Page = min(c.Limit+1, pageMax) // one more tells whether there are more
	}
	more := false
	err = bufferedAs(c.format(), func(w io.Writer) error {
		return c.with(func(cl *client.Client) (err error) {
			more, err = c.print(ctx, cl, q, w)
			return err
		})
	})
	if err == nil && more {
		then := ", --from continues"
		if c.several() {
			then = "" // with the other devices
		}
		fmt.Fprintf(stderr, "there is more: --limit 0 shows all%s\n", then)
	}
	return err
}

// question is what does not depend on the present time.
func (c *queryCmd) question() (client.ReadingsQuery, error) {
	q := client.ReadingsQuery{Devices: c.Device, Where: c.Where, Sensor: c.Sensor, Desc: c.Order == "desc"}
	switch {
	case len(c.Device) == 0 && c.Where == "":
		return q, errors.New("expected \"<device>\", one or several, or --where to select them")
	case len(c.Device) > 0 && c.Where != "":
		return q, errSelection
	case !c.several():
		q.Device = c.Device[0]
	}
	var err error
	if c.zone, err = time.LoadLocation(c.TZ); err != nil {
		return q, fmt.Errorf("--tz %s is not a time zone: use a name of the tz database, Europe/Berlin for example", c.TZ)
	}
	if c.Step == "" {
		switch {
		case c.Agg != "":
			return q, errors.New("--agg needs a step: add --step 1m, for example")
		case c.TZ != "":
			return q, errors.New("--tz needs a step: add --step 1d, for example")
		}
		return q, nil
	}
	if api.ByCalendar(c.Step, c.TZ) {
		q.Calendar, q.TimeZone = c.Step, c.TZ
	} else if q.Step, err = api.ParseStep(c.Step); err != nil {
		return q, fmt.Errorf("--step: %w", err)
	}
	if q.Desc {
		return q, errors.New("--order desc is for readings: buckets come in ascending order, leave it out")
	}
	q.Agg = api.Aggregates()
	if c.Agg != "" {
		q.Agg = strings.Split(c.Agg, ",")
	}
	return q, nil
}

func timeFlag(name, s string, now time.Time) (time.Time, error) {
	return timeFlagIn(name, s, now, time.UTC)
}

func timeFlagIn(name, s string, now time.Time, zone *time.Location) (time.Time, error) {
	if s == "" {
		return time.Time{}, nil
	}
	t, err := parseTimeIn(s, now, zone)
	if err != nil {
		return t, fmt.Errorf("%s: %w", name, err)
	}
	return t, nil
}

// several reports whether the answer tells the device of each row. For one device it never did.
func (c *queryCmd) several() bool { return len(c.Device) != 1 || c.Where != "" }

// print reports whether there is more than the limit.
func (c *queryCmd) print(ctx context.Context, cl *client.Client, q client.ReadingsQuery, w io.Writer) (more bool, err error) {
	switch buckets := len(q.Agg) > 0; {
	case buckets && c.several():
		columns := ofDevice(func(b *api.DeviceBucket) string { return b.DeviceID }, func(b *api.DeviceBucket) *api.Bucket { return &b.Bucket }, c.bucketColumns(q.Agg))
		return printRows(ctx, c, cl, w, "buckets", columns, cl.DevicesBuckets(ctx, q))
	case buckets:
		return printRows(ctx, c, cl, w, "buckets", c.bucketColumns(q.Agg), cl.Buckets(ctx, q))
	case c.several():
		return printRows(ctx, c, cl, w, "readings", deviceReadingColumns, cl.DevicesReadings(ctx, q))
	}
	return printRows(ctx, c, cl, w, "readings", readingColumns, cl.Readings(ctx, q))
}

// printRows prints up to the limit. It ends what it has begun to print before it reports devices
// that are not known.
func printRows[T any](ctx context.Context, c *queryCmd, cl *client.Client, w io.Writer, name string, columns []column[T], rows iter.Seq2[T, error]) (more bool, err error) {
	item, end := listPrinter(w, c.format(), name, columns)
	n := 0
	for r, err := range counted(c.format() == "json" || !intoFile(), "reading "+name, rows) {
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
		if err := c.nothing(ctx, cl); err != nil {
			return false, err
		}
	}
	return more, end()
}

// nothing says why an answer is empty: nothing in this time is an answer, no such device is
// an error.
func (c *queryCmd) nothing(ctx context.Context, cl *client.Client) error {
	if c.several() {
		fmt.Fprintln(stderr, "no readings match")
		return nil
	}
	d, err := cl.Device(ctx, c.Device[0])
	if errors.Is(err, api.ErrNotFound) {
		return fmt.Errorf("device %q is not known: sluice device list shows those that are", c.Device[0])
	}
	if err != nil {
		return err
	}
	sensors := make([]string, len(d.Latest))
	for i := range d.Latest {
		sensors[i] = d.Latest[i].Sensor
	}
	fmt.Fprintf(stderr, "no readings match: the device was last seen at %s, with the sensors %s\n", d.LastSeen, strings.Join(sensors, ", "))
	return nil
}

var readingColumns = []column[api.Reading]{
	{"time", "TIME", func(r *api.Reading) string { return r.Time.String() }},
	{"sensor", "SENSOR", func(r *api.Reading) string { return r.Sensor }},
	{">value", "", func(r *api.Reading) string { return strconv.FormatFloat(float64(r.Value), 'g', -1, 64) }},
	{"", ">VALUE", func(r *api.Reading) string { return number(float64(r.Value)) }},
	{">score", "", func(r *api.Reading) string { return strconv.FormatFloat(float64(r.Score), 'g', -1, 32) }},
	{"", ">SCORE", func(r *api.Reading) string { return strconv.FormatFloat(float64(r.Score), 'f', 3, 32) }},
	{">quality", "", func(r *api.Reading) string { return strconv.Itoa(int(r.Quality)) }},
	{"", "QUALITY", func(r *api.Reading) string { return quality(r.Quality) }},
}

var deviceReadingColumns = ofDevice(func(r *api.DeviceReading) string { return r.DeviceID }, func(r *api.DeviceReading) *api.Reading { return &r.Reading }, readingColumns)

// number is the shortest form that reads back to the same bits, without an
// exponent where a person would not write one.
func number(f float64) string {
	if s := strconv.FormatFloat(f, 'f', -1, 64); len(s) <= 20 {
		return s
	}
	return strconv.FormatFloat(f, 'g', -1, 64)
}

// quality names the bits.
func quality(q telemetry.Quality) string {
	var names []string
	for _, b := range []struct {
		bit  telemetry.Quality
		name string
	}{
		{telemetry.QualityReceiptTime, "receipt-time"}, {telemetry.QualityFuture, "future"},
		{telemetry.QualityWarmup, "warm-up"}, {telemetry.QualityBool, "bool"},
	} {
		if q&b.bit != 0 {
			names = append(names, b.name)
		}
	}
	return strings.Join(names, ",")
}
