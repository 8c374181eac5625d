package server

import (
	"context"
	"errors"
	"math"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/protocol/httpingest"
	"github.com/sluice-iot/sluice/telemetry"
)

// params reads the parameters of one request and collects what is wrong with
// them, so that the user learns of everything at once.
type params struct {
	path     func(name string) string
	header   func(name string) string
	query    url.Values
	problems []string
	starting bool // a parameter cannot be checked before the node has joined its cluster
}

// Resolve fills params when huma is the caller.
func (p *params) Resolve(ctx huma.Context) []error {
	u := ctx.URL()
	p.header = ctx.Header
	p.open(&u, ctx.Param, ctx.Operation())
	return nil
}

// open refuses parameters that the operation does not know: a filter with a
// typing error must not silently select everything.
func (p *params) open(u *url.URL, path func(string) string, op *huma.Operation) {
	p.path = path
	var known, repeatable []string
	for _, d := range op.Parameters {
		if d.In == "query" {
			known = append(known, d.Name)
			if d.Explode != nil && *d.Explode {
				repeatable = append(repeatable, d.Name)
			}
		}
	}
	p.query, p.problems = httpingest.ParseQuery(u, known, repeatable)
}

func (p *params) problem(format string, args ...any) {
	p.problems = append(p.problems, newProblem(0, format, args...).Detail)
}

// err is nil or one problem that lists all.
func (p *params) err() error {
	switch {
	case len(p.problems) > 0:
		return invalid("%s", strings.Join(p.problems, "; "))
	case p.starting:
		return &UnavailableError{Reason: "this node has not joined its cluster yet"}
	}
	return nil
}

func (p *params) limit(most int) int {
	s := p.query.Get("limit")
	if s == "" {
		return v1.ReadingsLimitDefault
	}
	n, err := strconv.Atoi(s)
	if err != nil || n < 1 || n > most {
		p.problem("invalid limit %q: use a number from 1 to %d, and pass next as cursor to get more", s, most)
		return v1.ReadingsLimitDefault
	}
	return n
}

// headerAfterWrite says what the parameter after_write says.
const headerAfterWrite = "Sluice-After-Write"

// afterWrite reads what the answer must include.
func (s *Server) afterWrite(p *params) []telemetry.Write {
	token := p.query.Get("after_write")
	if token == "" {
		token = p.header(headerAfterWrite)
	}
	if token == "" {
		return nil
	}
	cluster := s.backend.Cluster.ClusterID()
	writes, err := telemetry.ParseWriteToken(cluster, token)
	if cluster == "" && errors.Is(err, telemetry.ErrOtherCluster) {
		p.starting = true
	} else if err != nil {
		p.problem("after_write: %v", err)
	}
	return writes
}

// await waits for nothing without writes.
func (s *Server) await(ctx context.Context, device string, writes []telemetry.Write) error {
	if len(writes) == 0 {
		return nil
	}
	return s.backend.Reader.Await(ctx, device, writes)
}

func afterWriteParam() *huma.Param {
	return queryParam("after_write", "token of a write that the response must include; also accepted as header "+headerAfterWrite, stringSchema())
}

// order reports whether the latest come first.
func (p *params) order() (desc bool) {
	s := p.query.Get("order")
	if s != "" && s != "asc" && s != "desc" {
		p.problem("unknown order %q: use asc or desc", s)
	}
	return s == "desc"
}

// include returns the kinds of marked readings that the request asks for.
func (p *params) include(allowed telemetry.Quality) telemetry.Quality {
	q, err := v1.ParseInclude(p.query.Get("include"), allowed)
	if err != nil {
		p.problem("%v", err)
	}
	return q
}

// period is the half-open interval [from, to) in microseconds.
func (p *params) period() (from, to int64) {
	from, to = p.time("from", math.MinInt64), p.time("to", math.MaxInt64)
	if from > to {
		p.problem("from %s is after to %s: swap them", p.query.Get("from"), p.query.Get("to"))
	}
	return from, to
}

func (p *params) time(name string, open int64) int64 {
	s := p.query.Get(name)
	if s == "" {
		return open
	}
	zone, err := time.LoadLocation(p.query.Get("tz"))
	if err != nil {
		zone = time.UTC // ParseCalendar reports the invalid zone
	}
	t, err := v1.ParseTimeIn(s, zone)
	if err != nil {
		p.problem("%s %v", name, err)
		return open
	}
	return int64(t)
}

func (p *params) boolean(name string) *bool {
	s := p.query.Get(name)
	if s == "" {
		return nil
	}
	v, err := strconv.ParseBool(s)
	if err != nil {
		p.problem("invalid %s %q: use true or false, or omit it", name, s)
		return nil
	}
	return &v
}

const deviceRule = "a device id has 1 to 128 characters from A-Z a-z 0-9 . _ : @ = ~ - and must not begin with . @ = ~"

// device is the filter, "" for none.
func (p *params) device() string {
	s := p.query.Get("device")
	if s != "" && !telemetry.ValidDeviceID(s) {
		p.problem("invalid device id %q: %s", s, deviceRule)
	}
	return s
}

// pathDevice is the device in the path.
func (p *params) pathDevice() string {
	s := p.path("id")
	if !telemetry.ValidDeviceID(s) {
		p.problem("invalid device id %q: %s", s, deviceRule)
	}
	return s
}

func (p *params) position() *Position {
	s := p.query.Get("cursor")
	if s == "" {
		return nil
	}
	pos, err := decodePosition(s)
	if err != nil {
		p.problem("%v", err)
		return nil
	}
	return &pos
}

// Documentation of the parameters; it is also the list of those that are known.

func queryParam(name, doc string, schema *huma.Schema) *huma.Param {
	return &huma.Param{Name: name, In: "query", Description: doc, Schema: schema}
}

func required(p *huma.Param) *huma.Param {
	p.Required = true
	return p
}

func stringSchema() *huma.Schema { return &huma.Schema{Type: huma.TypeString} }

func pageParams(most int) []*huma.Param {
	low, high := 1.0, float64(most)
	return []*huma.Param{
		queryParam("limit", "maximum entries per page", &huma.Schema{Type: huma.TypeInteger, Minimum: &low, Maximum: &high, Default: v1.ReadingsLimitDefault}),
		queryParam("cursor", "value of next from the previous page", stringSchema()),
	}
}

func periodParams() []*huma.Param {
	return []*huma.Param{
		queryParam("from", "Start time, inclusive: RFC 3339, a date (UTC unless tz is set), or Unix seconds or milliseconds.", stringSchema()),
		queryParam("to", "End time, exclusive: RFC 3339, a date (UTC unless tz is set), or Unix seconds or milliseconds.", stringSchema()),
	}
}

func deviceParam() *huma.Param {
	return queryParam("device", "filter by device", stringSchema())
}

func pathParam(name, doc string) *huma.Param {
	return &huma.Param{Name: name, In: "path", Required: true, Description: doc, Schema: stringSchema()}
}
