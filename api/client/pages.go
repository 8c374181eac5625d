package client

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// pageDefault is how many entries the iterators ask for at a time: about 0.8 MB
// of readings.
const pageDefault = 10_000

// ReadingsQuery selects readings of one device, in order of time.
type ReadingsQuery struct {
	Device string
	Sensor string    // "" is every sensor
	From   time.Time // inclusive; zero is open
	To     time.Time // exclusive; zero is open
	Page   int       // readings per request, 0 is 10,000, at most v1.ReadingsLimitMax
	Desc   bool      // the latest first

	// Step asks for buckets of this length instead, with the figures in Agg (empty is
	// v1.Aggregates). Readings ignores both, Buckets needs Step.
	Step time.Duration
	Agg  []string

	// Calendar asks for buckets by the calendar in place of Step: 1d, 1w, 1mo, 3mo or 12mo, which
	// begin at midnight in TimeZone, such as Europe/Berlin; "" is UTC. A duration such as 1h follows that zone's clocks.
	Calendar string
	TimeZone string

	// Devices, any number, or those that Where selects, are what DevicesReadings and
	// DevicesBuckets answer for, in place of Device.
	Devices []string
	Where   string

	// Sensors selects several sensors, in addition to Sensor.
	Sensors []string

	// Include adds text states (v1.QualityText) and values that are not good (v1.QualityBad). It is an
	// error with buckets.
	Include v1.Quality

	// Whole asks for one bucket that covers the time range, in place of Step.
	Whole bool
	// Fill also returns buckets without readings: null, previous, linear or a number.
	Fill string
	// By lists what GroupBuckets groups devices by: attribute names, group, or sensor alone to combine all.
	By []string
	// Top or Bottom keeps, per bucket and sensor, the devices or groups with the highest or lowest first aggregate.
	Top, Bottom int
	// Offset lets buckets begin later by the local clock.
	Offset time.Duration
	// MaxHold limits how long a reading stays in force. 0 holds it until the next one.
	MaxHold time.Duration
	// AttributesAt is "now" to group by the current attributes. The default uses those at the time of each reading, and so does
	// "reading", which puts the times without a history into a group of their own.
	AttributesAt string
	// Partial lets By, Top and Bottom omit the devices and periods that cannot be computed, with warnings.
	Partial bool
	// OnWarning receives the warnings about buckets. If it is nil, a walk with warnings ends with a *WarningsError.
	// It also receives the assumptions about counters, which never cause an error.
	OnWarning func(text string)
}

func addSensors(v url.Values, first string, more []string) {
	for _, name := range append([]string{first}, more...) {
		if name != "" {
			v.Add("sensor", name)
		}
	}
}

func (q *ReadingsQuery) path() string {
	return "/api/v1/devices/" + url.PathEscape(q.Device) + "/readings"
}

func (q *ReadingsQuery) values(cursor string) url.Values {
	v := listValues(q.Page, cursor, q.From, q.To)
	addSensors(v, q.Sensor, q.Sensors)
	if q.Include != 0 {
		v.Set("include", v1.QualityNames(q.Include))
	}
	if q.Desc {
		v.Set("order", "desc")
	}
	return v
}

func (q *ReadingsQuery) bucketValues(cursor string) url.Values {
	v := q.values(cursor)
	v.Set("step", q.Step.String())
	if q.Calendar != "" {
		v.Set("step", q.Calendar)
		v.Set("tz", cmp.Or(q.TimeZone, "UTC"))
	}
	if len(q.Agg) > 0 {
		v.Set("agg", strings.Join(q.Agg, ","))
	}
	if q.Whole {
		v.Set("step", v1.StepAll)
	}
	if q.Fill != "" {
		v.Set("fill", q.Fill)
	}
	if q.Offset != 0 {
		v.Set("offset", q.Offset.String())
	}
	if q.MaxHold != 0 {
		v.Set("max_hold", q.MaxHold.String())
	}
	if q.AttributesAt != "" {
		v.Set("attributes_at", q.AttributesAt)
	}
	if q.Partial {
		v.Set("partial", "true")
	}
	if q.Top != 0 {
		v.Set("top", strconv.Itoa(q.Top))
	}
	if q.Bottom != 0 {
		v.Set("bottom", strconv.Itoa(q.Bottom))
	}
	return v
}

// Buckets walks all pages of a downsampled query. An error ends the walk.
func (c *Client) Buckets(ctx context.Context, q ReadingsQuery) iter.Seq2[v1.Bucket, error] {
	return withWarnings(q.OnWarning, func(warn func([]string)) iter.Seq2[v1.Bucket, error] {
		return walk(func(cursor string) ([]v1.Bucket, string, error) {
			l, err := get[v1.BucketList](ctx, c, q.path(), q.bucketValues(cursor))
			warn(l.Warnings)
			warn(q.optional(l.Assumptions))
			return l.Buckets, l.Next, err
		})
	})
}

func listValues(page int, cursor string, from, to time.Time) url.Values {
	if page == 0 {
		page = pageDefault
	}
	v := url.Values{"limit": {strconv.Itoa(page)}}
	if cursor != "" {
		v.Set("cursor", cursor)
	}
	if !from.IsZero() {
		v.Set("from", v1.Time(from.UnixMicro()).String())
	}
	if !to.IsZero() {
		v.Set("to", v1.Time(to.UnixMicro()).String())
	}
	return v
}

// ReadingsPage is one page; cursor is Next of the one before, "" for the first.
func (c *Client) ReadingsPage(ctx context.Context, q ReadingsQuery, cursor string) (v1.ReadingList, error) {
	return getReadings[v1.ReadingList](ctx, c, q.path(), q.values(cursor))
}

// getReadings retries without include if the node predates that parameter. Such a cluster has no marked readings.
func getReadings[T any](ctx context.Context, c *Client, path string, query url.Values) (T, error) {
	list, err := get[T](ctx, c, path, query)
	if errors.Is(err, v1.ErrInvalid) && strings.Contains(err.Error(), `unknown parameter "include"`) {
		query.Del("include")
		return get[T](ctx, c, path, query)
	}
	return list, err
}

// Readings walks all pages. An error ends the walk.
func (c *Client) Readings(ctx context.Context, q ReadingsQuery) iter.Seq2[v1.Reading, error] {
	return walk(func(cursor string) ([]v1.Reading, string, error) {
		l, err := c.ReadingsPage(ctx, q, cursor)
		return l.Readings, l.Next, err
	})
}

// ReadingsCSV copies all pages to w as one CSV file with one header line, and
// returns the number of rows.
func (c *Client) ReadingsCSV(ctx context.Context, q ReadingsQuery, w io.Writer) (rows int64, err error) {
	cursor := ""
	for {
		n, next, err := c.csvPage(ctx, &q, cursor, w)
		rows += n
		if err != nil || next == "" {
			return rows, err
		}
		cursor = next
	}
}

func (c *Client) csvPage(ctx context.Context, q *ReadingsQuery, cursor string, w io.Writer) (rows int64, next string, err error) {
	r := &call{method: http.MethodGet, path: q.path(), query: q.values(cursor), header: http.Header{"Accept": {"text/csv"}}}
	res, err := c.do(ctx, r)
	if err != nil {
		return 0, "", err
	}
	defer func() { _ = res.Body.Close() }()
	body := bufio.NewReader(res.Body)
	if cursor != "" {
		if _, err := body.ReadString('\n'); err != nil {
			return 0, "", fmt.Errorf("read the header line of %s: %w", r, err)
		}
		rows = 1 // what stands for the header line below
	}
	lines := &lineCounter{w: w}
	if _, err := io.Copy(lines, body); err != nil {
		return 0, "", fmt.Errorf("copy the rows of %s: %w", r, err)
	}
	return rows + lines.n - 1, nextCursor(res.Header.Get("Link")), nil
}

type lineCounter struct {
	w      io.Writer
	n      int64
	quoted bool // a text state can contain line breaks
}

func (l *lineCounter) Write(b []byte) (int, error) {
	for _, c := range b {
		if c == '"' {
			l.quoted = !l.quoted
		} else if c == '\n' && !l.quoted {
			l.n++
		}
	}
	return l.w.Write(b)
}

// nextCursor reads <...?cursor=...>; rel="next".
func nextCursor(link string) string {
	target, rel, ok := strings.Cut(strings.TrimPrefix(link, "<"), ">")
	if !ok || !strings.Contains(rel, `rel="next"`) {
		return ""
	}
	u, err := url.Parse(target)
	if err != nil {
		return ""
	}
	return u.Query().Get("cursor")
}

// Devices walks the devices that an expression selects ("" is all) in the order of
// their ids; the server documents the language under /api/v1/devices.
func (c *Client) Devices(ctx context.Context, where string) iter.Seq2[v1.Device, error] {
	return walk(func(cursor string) ([]v1.Device, string, error) {
		v := listValues(0, cursor, time.Time{}, time.Time{})
		if where != "" {
			v.Set("where", where)
		}
		l, err := get[v1.DeviceList](ctx, c, "/api/v1/devices", v)
		return l.Devices, l.Next, err
	})
}

// ListQuery selects quarantined messages or dead letters by their receipt, newest first.
type ListQuery struct {
	Device string    // "" is every device
	From   time.Time // inclusive; zero is open
	To     time.Time // exclusive; zero is open
	Page   int       // entries per request; 0 is 1,000

	Reason  string // quarantine only: a part of the reason
	Waiting bool   // quarantine only: messages that wait for a permission, a mapping or memory
}

func (q *ListQuery) values(cursor string) url.Values {
	v := listValues(q.Page, cursor, q.From, q.To)
	if q.Device != "" {
		v.Set("device", q.Device)
	}
	if q.Reason != "" {
		v.Set("reason", q.Reason)
	}
	if q.Waiting {
		v.Set("waiting", "true")
	}
	return v
}

// Quarantine walks quarantined messages, newest first.
func (c *Client) Quarantine(ctx context.Context, q ListQuery) iter.Seq2[v1.Quarantined, error] {
	if q.Page == 0 {
		q.Page = v1.QuarantineLimitMax
	}
	return walk(func(cursor string) ([]v1.Quarantined, string, error) {
		l, err := get[v1.QuarantineList](ctx, c, "/api/v1/quarantine", q.values(cursor))
		return l.Quarantine, l.Next, err
	})
}

// DeadLetters walks the rows that the database refused, newest first.
func (c *Client) DeadLetters(ctx context.Context, q ListQuery) iter.Seq2[v1.DeadLetter, error] {
	if q.Page == 0 {
		q.Page = v1.QuarantineLimitMax
	}
	return walk(func(cursor string) ([]v1.DeadLetter, string, error) {
		l, err := get[v1.DeadLetterList](ctx, c, "/api/v1/deadletters", q.values(cursor))
		return l.DeadLetters, l.Next, err
	})
}

func walk[T any](fetch func(cursor string) ([]T, string, error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		cursor := ""
		for {
			entries, next, err := fetch(cursor)
			if err != nil {
				var none T
				yield(none, err)
				return
			}
			for _, e := range entries {
				if !yield(e, nil) {
					return
				}
			}
			if next == "" {
				return
			}
			cursor = next
		}
	}
}
