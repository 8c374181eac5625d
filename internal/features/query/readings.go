package query

import (
	"encoding/json"
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/spreadsheet"
	"github.com/sluice-iot/sluice/shard/query/aggregate"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

const rowBytesSlack = 1 << 10 // room for one row, so that the buffer rarely grows

const csvHeader = "time,sensor,value,score,quality\n"

const csvHeaderMarked = "time,sensor,value,score,quality,text,status\n" // with the include parameter

const csvDevice = "device_id," // before the header of an answer about several devices

func (s *routes) readingRoutes() {
	ok := httpapi.JSONResponse[v1.ReadingList](s.Server, "Readings in time order, or a BucketList if step is set; the Link header with rel=next points to the next page")
	httpapi.OrJSON[v1.BucketList](s.Server, ok)
	ok.Content["text/csv"] = &huma.MediaType{Schema: &huma.Schema{Type: huma.TypeString}, Example: csvHeader + "2026-01-23T15:24:46.123456Z,temperature,21.52,0.13,0\n"}
	s.RegisterPlain(rbac.Viewer, huma.Operation{
		OperationID: "readings", Method: http.MethodGet, Path: "/api/v1/devices/{id}/readings", Summary: "Query a device's readings, including unflushed readings",
		Parameters: append(rowsParams(), httpapi.PathParam("id", "device")),
		Responses:  map[string]*huma.Response{"200": ok},
	}, s.getReadings)
}

// rowsParams are those of every question for readings or buckets.
func rowsParams() []*huma.Param {
	return slices.Concat([]*huma.Param{sensorsParam()}, httpapi.PeriodParams(), httpapi.PageParams(v1.ReadingsLimitMax), []*huma.Param{
		httpapi.QueryParam("order", "sort order by time", &huma.Schema{Type: huma.TypeString, Enum: []any{"asc", "desc"}, Default: "asc"}),
		httpapi.QueryParam("step", "aggregate into buckets of this length, such as 30s, 1m, 1h, 1d, or the calendar intervals 1w, 1mo, 3mo, 12mo; all is one bucket for the whole range", httpapi.StringSchema()),
		httpapi.QueryParam("tz", "time zone to whose clocks the buckets are aligned, such as Europe/Berlin", httpapi.StringSchema()),
		httpapi.QueryParam("agg", "comma-separated aggregates: "+aggregate.Usage()+"; default: avg,min,max,last,count; requires step", httpapi.StringSchema()),
		httpapi.QueryParam("fill", "also return buckets without readings, with this value: null, previous, linear or a number; requires step", httpapi.StringSchema()),
		httpapi.QueryParam("offset", "start buckets this much later by the local clock: 6h for days from 06:00, 12d for months from the 13th", httpapi.StringSchema()),
		httpapi.QueryParam("max_hold", "how long a reading stays in force for twa, integral, duration, share and fill, such as 15m; later time is unknown", httpapi.StringSchema()),
		httpapi.QueryParam("include", "also return text states (text), values that are bad, stale or uncertain (bad), or both (text,bad); adds the CSV columns text and status; not with step", httpapi.StringSchema()),
		httpapi.AfterWriteParam(),
		formatParam(),
	})
}

// parseReadings is the question without its device, sensors and page.
func parseReadings(p *httpapi.Params) store.Query {
	for name, step := range map[string]string{"agg": "1m", "tz": "1d", "offset": "1d", "fill": "1m", "max_hold": "1h", "attributes_at": "1h", "by": "1h", "top": "all", "bottom": "all", "partial": "all"} {
		if p.Query.Has(name) {
			p.Problemf("%s requires a step: add step=%s, for example", name, step)
		}
	}
	q := store.Query{Desc: p.Order(), Include: p.Include(telemetry.QualityMarked)}
	q.From, q.To = p.Period()
	return q
}

func (s *routes) getReadings(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	if p.Query.Has("step") {
		return s.getBuckets(w, r, p)
	}
	q, sensors := parseReadings(p), p.Sensors()
	q.Device = p.PathDevice()
	limit := p.Limit(v1.ReadingsLimitMax)
	q.Limit = limit + 1 // one more says that there is a next page
	if c := p.Query.Get("cursor"); c != "" {
		var err error
		if q.After, err = decodeReadingCursor(&q, c); err != nil {
			p.Problemf("%v", err)
		}
	}
	asCSV := parseWantsCSV(p, r.Header)
	release, err := s.BeginRead(r.Context(), p, q.Device)
	if err != nil {
		return err
	}
	defer release()
	points, err := s.sensorReadings(r.Context(), q, sensors)
	if err == nil && len(points) == 0 {
		points, err = s.taggedReadings(r.Context(), q, sensors)
	}
	if err != nil {
		return err
	}
	labeler, err := s.labeler(r.Context(), q.Include, []string{q.Device}, sensors)
	if err != nil {
		return err
	}
	cut := len(points) > limit && tied(&points[limit-1], &points[limit])
	points, next := httpapi.CutPage(points, limit, func(p *store.Point) string { return encodeReadingCursor(&q, p) })
	if err := s.orderTies(r.Context(), q, points, cut); err != nil {
		return err
	}
	labeler.Label(q.Device, points)
	if len(points) == 0 {
		s.sayNobody(r.Context(), w, q.Device)
	}
	sendRows(w, r, next, asCSV, func() error { return writeCSV(w, points, q.Include) }, func() error { return writeReadings(w, points, next) })
	return nil
}

func nextURL(u *url.URL, cursor string) string {
	q := u.Query()
	q.Set("cursor", cursor)
	return (&url.URL{Path: u.Path, RawPath: u.RawPath, RawQuery: q.Encode()}).String()
}

func formatParam() *huma.Param {
	return httpapi.QueryParam("format", "overrides the Accept header", &huma.Schema{Type: huma.TypeString, Enum: []any{"json", "csv"}})
}

// parseWantsCSV decides between the two forms: format first, then Accept by its
// weights, JSON when nothing speaks for CSV.
func parseWantsCSV(p *httpapi.Params, h http.Header) bool {
	switch f := p.Query.Get("format"); f {
	case "csv":
		return true
	case "json":
		return false
	case "":
	default:
		p.Problemf("unknown format %q: use json or csv", f)
		return false
	}
	var csv, rest float64
	for _, part := range strings.Split(strings.Join(h.Values("Accept"), ","), ",") {
		media, args, err := mime.ParseMediaType(strings.TrimSpace(part))
		if err != nil {
			continue
		}
		weight := 1.0
		if q, err := strconv.ParseFloat(args["q"], 64); err == nil {
			weight = q
		}
		switch media {
		case "text/csv":
			csv = max(csv, weight)
		case "application/json", "application/*":
			rest = max(rest, weight)
		}
	}
	return csv > rest
}

// rowWriter collects rows and sends them in pieces. Quoted sensor names are kept:
// a page has few of them.
type rowWriter struct {
	w       io.Writer
	buf     []byte
	quoted  map[string]*quotedKey
	quote   func(string) []byte
	units   map[string]string   // for end
	members map[scan.Ref][]byte // further JSON members of readings
	device  string              // of the current readings
	err     error
}

func newRowWriter(w io.Writer, quote func(string) []byte) *rowWriter {
	return &rowWriter{w: w, buf: make([]byte, 0, httpapi.RowsBufferBytes+rowBytesSlack), quoted: map[string]*quotedKey{}, quote: quote}
}

// quotedKey has the parts of a stored name in the output format.
type quotedKey struct {
	key                  telemetry.Key
	sensor, text, status []byte
}

// sensor appends the sensor of a stored name.
func (r *rowWriter) sensor(name string) *quotedKey {
	q, ok := r.quoted[name]
	if !ok {
		key := telemetry.ParseKey(name)
		q = &quotedKey{key: key, sensor: r.quote(key.Sensor), text: r.quote(key.Text), status: r.quote(string(key.Status))}
		if len(r.quoted) >= exportChunk { // each reading can have another text
			clear(r.quoted)
		}
		r.quoted[name] = q
	}
	r.buf = append(r.buf, q.sensor...)
	return q
}

func (r *rowWriter) flush(atLeast int) {
	if len(r.buf) >= atLeast && r.err == nil {
		_, r.err = r.w.Write(r.buf)
		r.buf = r.buf[:0]
	}
}

// deviceRows are the rows of one device. In an answer about one alone it has no name.
type deviceRows[T any] struct {
	device string
	rows   []T
}

// begin is how its rows begin in JSON.
func (d *deviceRows[T]) begin() string {
	if d.device == "" {
		return "{"
	}
	return `{"device_id":` + string(quoteJSON(d.device)) + `,`
}

// writeReadings writes a ReadingList.
func writeReadings(w io.Writer, points []store.Point, next string) error {
	return writeDeviceReadings(w, []deviceRows[store.Point]{{rows: points}}, nil, next)
}

// writeDeviceReadings writes a DeviceReadingList row by row.
func writeDeviceReadings(w io.Writer, parts []deviceRows[store.Point], unknown []string, next string) error {
	r := newRowWriter(w, quoteJSON)
	r.deviceReadings(parts)
	return r.end(unknown, next)
}

// deviceReadings begins a DeviceReadingList, and leaves its list of readings open.
func (r *rowWriter) deviceReadings(parts []deviceRows[store.Point]) {
	r.buf = append(r.buf, `{"readings":[`...)
	before := ""
	for i := range parts {
		if len(parts[i].rows) > 0 {
			r.device = parts[i].device
			r.readings(parts[i].rows, before, parts[i].begin())
			before = ","
		}
	}
}

// readings appends those of one device, the first behind before.
func (r *rowWriter) readings(points []store.Point, before, begin string) {
	for i := range points {
		p := &points[i]
		r.buf = append(append(append(r.buf, before...), begin...), `"time":"`...)
		before = ","
		r.buf = appendTime(r.buf, p.Time)
		r.buf = append(r.buf, `","sensor":`...)
		name := r.sensor(p.Sensor)
		r.buf = append(r.buf, `,"value":`...)
		if name.key.IsText {
			r.buf = append(r.buf, "null"...)
		} else {
			r.buf = v1.AppendFloat(r.buf, p.Value, 64)
		}
		r.buf = append(r.buf, `,"score":`...)
		r.buf = v1.AppendFloat(r.buf, float64(p.Score), 32)
		if quality := p.Quality | name.key.Quality(); quality != 0 {
			r.buf = append(r.buf, `,"quality":`...)
			r.buf = strconv.AppendUint(r.buf, uint64(quality), 10)
		}
		if name.key.IsText {
			r.buf = append(append(r.buf, `,"text":`...), name.text...)
		}
		if name.key.Status != telemetry.StatusGood {
			r.buf = append(append(r.buf, `,"status":`...), name.status...)
		}
		if len(r.members) > 0 {
			r.buf = append(r.buf, r.members[scan.Ref{Device: r.device, Sensor: name.key.Sensor}]...)
		}
		r.buf = append(r.buf, '}')
		if r.flush(httpapi.RowsBufferBytes); r.err != nil {
			return
		}
	}
}

// end closes the list and says what goes with it.
func (r *rowWriter) end(unknown []string, next string) error {
	r.buf = append(r.buf, ']')
	if len(r.units) > 0 {
		text, _ := json.Marshal(r.units) // strings always marshal
		r.buf = append(append(r.buf, `,"units":`...), text...)
	}
	if len(unknown) > 0 {
		text, _ := json.Marshal(unknown) // strings always marshal
		r.buf = append(append(r.buf, `,"unknown":`...), text...)
	}
	if next != "" {
		r.buf = append(r.buf, `,"next":"`+next+`"`...)
	}
	r.buf = append(r.buf, "}\n"...)
	r.flush(0)
	return r.err
}

// writeCSV writes RFC 4180 with a header line, \n between lines, and an empty
// field where a value is not a number.
func writeCSV(w io.Writer, points []store.Point, include telemetry.Quality) error {
	r := newRowWriter(w, quoteCSV)
	r.buf = append(r.buf, readingsHeader(include)...)
	r.readingsCSV(points, "", "\n", include != 0)
	r.flush(0)
	return r.err
}

// writeDeviceCSV does the same with a column for the device.
func writeDeviceCSV(w io.Writer, parts []deviceRows[store.Point], include telemetry.Quality) error {
	r := newRowWriter(w, quoteCSV)
	r.buf = append(append(r.buf, csvDevice...), readingsHeader(include)...)
	for i := range parts {
		r.readingsCSV(parts[i].rows, string(quoteCSV(parts[i].device))+",", "\n", include != 0)
	}
	r.flush(0)
	return r.err
}

func readingsHeader(include telemetry.Quality) string {
	if include != 0 {
		return csvHeaderMarked
	}
	return csvHeader
}

func (r *rowWriter) readingsCSV(points []store.Point, begin, end string, marked bool) {
	for i := range points {
		p := &points[i]
		r.buf = append(appendTime(append(r.buf, begin...), p.Time), ',')
		name := r.sensor(p.Sensor)
		r.buf = append(r.buf, ',')
		if !name.key.IsText && p.Value-p.Value == 0 { // neither NaN nor infinite
			r.buf = v1.AppendFloat(r.buf, p.Value, 64)
		}
		r.buf = append(v1.AppendFloat(append(r.buf, ','), float64(p.Score), 32), ',')
		r.buf = strconv.AppendUint(r.buf, uint64(p.Quality|name.key.Quality()), 10)
		if marked {
			r.buf = append(append(r.buf, ','), name.text...)
			r.buf = append(append(r.buf, ','), name.status...)
		}
		r.buf = append(r.buf, end...)
		if r.flush(httpapi.RowsBufferBytes); r.err != nil {
			return
		}
	}
}

func appendTime(b []byte, us int64) []byte {
	b, _ = v1.Time(us).AppendText(b) // never fails
	return b
}

func quoteJSON(s string) []byte {
	b, err := json.Marshal(s)
	if err != nil {
		return []byte(`""`) // a string always marshals
	}
	return b
}

// quoteCSV keeps a text that a spreadsheet would take for a formula text.
func quoteCSV(s string) []byte {
	s = spreadsheet.Protect(s)
	if !strings.ContainsAny(s, ",\"\r\n") && strings.TrimSpace(s) == s {
		return []byte(s)
	}
	return []byte(`"` + strings.ReplaceAll(s, `"`, `""`) + `"`)
}
