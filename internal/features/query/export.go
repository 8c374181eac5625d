package query

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	exportPath = "/api/v1/export"
	// exportsMax bounds the exports that a node runs at a time. Each holds a page of readings and a Parquet row group.
	exportsMax = 4
	// exportRetryFor is how long an export that has begun waits for a shard, which covers a failover or a resize.
	exportRetryFor = time.Minute

	mediaParquet = "application/vnd.apache.parquet"
)

func (s *routes) exportRoute() {
	s.RegisterPlain(rbac.Viewer, huma.Operation{
		OperationID: "export", Method: http.MethodGet, Path: exportPath, Summary: "Stream any number of readings as CSV or Parquet, with device attributes",
		Description: "Rows are ordered by device and time. If the export cannot be completed, the connection is aborted, so a response that ends normally is complete.",
		Parameters: slices.Concat(selectionParams(), []*huma.Param{sensorsParam()}, httpapi.PeriodParams(), []*huma.Param{
			httpapi.QueryParam("tz", "time zone of from and to if they have no offset; default: UTC", httpapi.StringSchema()),
			httpapi.QueryParam("include", "also export text states (text), values that are bad, stale or uncertain (bad), or both (text,bad); adds the columns text and status. With bad, numbers that their declaration excludes have the status invalid", httpapi.StringSchema()),
			httpapi.QueryParam("attributes", "comma-separated attributes to add as columns; default: all; empty: none", httpapi.StringSchema()),
			httpapi.QueryParam("format", "file format", &huma.Schema{Type: huma.TypeString, Enum: []any{"csv", "parquet"}, Default: "csv"}),
			httpapi.AfterWriteParam(),
		}),
		Responses: map[string]*huma.Response{"200": {Description: "The readings", Content: map[string]*huma.MediaType{"text/csv": {}, mediaParquet: {}}}},
	}, s.getExport)
}

// exportWriter encodes the rows of an export. Nothing is complete before Close.
type exportWriter interface {
	Write(d *v1.Device, points []store.Point) error
	Close() error
}

// exportColumns are the optional columns of an export.
type exportColumns struct {
	marked     bool // text and status
	attributes []string
}

// names lists all columns. An attribute gets a prefix if its name is taken, also in another case, which SQL engines ignore.
func (c exportColumns) names() []string {
	names := []string{"device_id", "time", "sensor", "value", "score", "quality", "text", "status"}
	taken := map[string]bool{"": true}
	for _, name := range names {
		taken[name] = true
	}
	if !c.marked {
		names = names[:len(names)-2]
	}
	for _, name := range c.attributes {
		for taken[strings.ToLower(name)] {
			name = "attributes." + name
		}
		taken[strings.ToLower(name)] = true
		names = append(names, name)
	}
	return names
}

func (s *routes) getExport(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	scan := &exportScan{s: s, sel: parseSelection(p), sensors: p.Sensors(), query: store.Query{Include: p.Include(telemetry.QualityMarked)}}
	scan.query.From, scan.query.To = p.Period()
	format, writes := p.Query.Get("format"), s.AfterWrite(p)
	if format != "" && format != "csv" && format != "parquet" {
		p.Problemf("unknown format %q: use csv or parquet", format)
	}
	if err := p.Err(); err != nil {
		return err
	}
	if !s.exports.TryAcquire(1) {
		return &apitype.UnavailableError{Reason: "too many concurrent exports on this node"}
	}
	defer s.exports.Release(1)
	ctx := r.Context()
	if err := scan.read(ctx, func() error { return s.Await(ctx, "", writes) }); err != nil {
		return err
	}
	scan.stream = s.exportReader(scan.sel, scan.sensors, &scan.query)
	attributes, overflow, err := scan.attributes(ctx, p)
	if err != nil {
		return err
	}
	labeler, err := s.labeler(ctx, scan.query.Include, scan.sel.ids, scan.sensors)
	if err != nil {
		return err
	}
	scan.stream.Attributes, scan.stream.AllAttributes = attributes, overflow
	body := &exportBody{w: w, media: "text/csv; charset=utf-8", file: "readings.csv", scan: scan}
	columns := exportColumns{marked: scan.query.Include != 0, attributes: attributes}
	var out exportWriter
	if format == "parquet" {
		body.media, body.file, out = mediaParquet, "readings.parquet", newParquetExport(body, columns)
	} else {
		out = newCSVExport(body, columns)
	}
	if overflow {
		out = overflowExport{out, attributes[:len(attributes)-1]}
	}
	write := func(d *v1.Device, points []store.Point) error {
		labeler.Label(d.ID, points)
		return out.Write(d, points)
	}
	if err = scan.run(ctx, write); err == nil {
		err = out.Close()
	}
	if err == nil || !scan.begun.Load() {
		return err
	}
	if ctx.Err() == nil {
		s.Logger.Warn("export aborted", "remote", r.RemoteAddr, "err", err)
	}
	panic(http.ErrAbortHandler) // the client must not take a part for the whole
}

// exportBody sends the headers with the first bytes, so that an earlier error is still answered as a problem.
type exportBody struct {
	w           http.ResponseWriter
	media, file string
	scan        *exportScan
}

func (b *exportBody) Write(p []byte) (int, error) {
	if !b.scan.begun.Swap(true) {
		b.w.Header().Set("Content-Type", b.media)
		b.w.Header().Set("Content-Disposition", `attachment; filename="`+b.file+`"`)
	}
	return b.w.Write(p)
}

// csvExport writes the columns of a readings query, followed by the attributes.
type csvExport struct {
	rows    *rowWriter
	columns exportColumns
}

func newCSVExport(w io.Writer, columns exportColumns) *csvExport {
	rows := newRowWriter(w, quoteCSV)
	for _, name := range columns.names() {
		rows.buf = append(append(rows.buf, quoteCSV(name)...), ',')
	}
	rows.buf[len(rows.buf)-1] = '\n'
	return &csvExport{rows, columns}
}

func (c *csvExport) Write(d *v1.Device, points []store.Point) error {
	var end []byte
	for _, name := range c.columns.attributes {
		value := d.Attributes[name]
		if end = append(end, ','); strings.HasPrefix(value, "-") && json.Valid([]byte(value)) { // a negative number is no formula
			end = append(end, strings.TrimSpace(value)...)
		} else {
			end = append(end, quoteCSV(value)...)
		}
	}
	if len(c.rows.quoted) > v1.ReadingsLimitMax { // sensor names are not bounded across devices
		clear(c.rows.quoted)
	}
	c.rows.readingsCSV(points, string(quoteCSV(d.ID))+",", string(append(end, '\n')), c.columns.marked)
	return c.rows.err
}

func (c *csvExport) Close() error {
	c.rows.flush(0)
	return c.rows.err
}
