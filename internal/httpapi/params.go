package httpapi

import (
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/protocol/httpingest"
	"github.com/sluice-iot/sluice/telemetry"
)

// Params reads the parameters of one request and collects what is wrong with
// them, so that the user learns of everything at once.
type Params struct {
	Path     func(name string) string
	Header   func(name string) string
	Query    url.Values
	Problems []string
	starting bool // a parameter cannot be checked before the node has joined its cluster
}

// Resolve fills params when huma is the caller.
func (p *Params) Resolve(ctx huma.Context) []error {
	u := ctx.URL()
	p.Header = ctx.Header
	p.open(&u, ctx.Param, ctx.Operation())
	return nil
}

// open refuses parameters that the operation does not know: a filter with a
// typing error must not silently select everything.
func (p *Params) open(u *url.URL, path func(string) string, op *huma.Operation) {
	p.Path = path
	var known, repeatable []string
	for _, d := range op.Parameters {
		if d.In == "query" {
			known = append(known, d.Name)
			if d.Explode != nil && *d.Explode {
				repeatable = append(repeatable, d.Name)
			}
		}
	}
	p.Query, p.Problems = httpingest.ParseQuery(u, known, repeatable)
}

// Problemf notes an invalid parameter, which Err then reports.
func (p *Params) Problemf(format string, args ...any) {
	p.Problems = append(p.Problems, Problemf(0, format, args...).Detail)
}

// Err is nil or one problem that lists all.
func (p *Params) Err() error {
	switch {
	case len(p.Problems) > 0:
		return Invalidf("%s", strings.Join(p.Problems, "; "))
	case p.starting:
		return &UnavailableError{Reason: "this node has not joined its cluster yet"}
	}
	return nil
}

// Limit returns the parameter limit, which may not exceed most.
func (p *Params) Limit(most int) int {
	s := p.Query.Get("limit")
	if s == "" {
		return v1.ReadingsLimitDefault
	}
	n, err := strconv.Atoi(s)
	if err != nil || n < 1 || n > most {
		p.Problemf("invalid limit %q: use a number from 1 to %d, and pass next as cursor to get more", s, most)
		return v1.ReadingsLimitDefault
	}
	return n
}

// Order reports whether the latest come first.
func (p *Params) Order() (desc bool) {
	s := p.Query.Get("order")
	if s != "" && s != "asc" && s != "desc" {
		p.Problemf("unknown order %q: use asc or desc", s)
	}
	return s == "desc"
}

// Include returns the kinds of marked readings that the request asks for.
func (p *Params) Include(allowed telemetry.Quality) telemetry.Quality {
	q, err := v1.ParseInclude(p.Query.Get("include"), allowed)
	if err != nil {
		p.Problemf("%v", err)
	}
	return q
}

// Period is the half-open interval [from, to) in microseconds.
func (p *Params) Period() (from, to int64) {
	from, to = p.Time("from", math.MinInt64), p.Time("to", math.MaxInt64)
	if from > to {
		p.Problemf("from %s is after to %s: swap them", p.Query.Get("from"), p.Query.Get("to"))
	}
	return from, to
}

// Time returns a time parameter in microseconds, or open if it is absent.
func (p *Params) Time(name string, open int64) int64 {
	s := p.Query.Get(name)
	if s == "" {
		return open
	}
	zone, err := time.LoadLocation(p.Query.Get("tz"))
	if err != nil {
		zone = time.UTC // ParseCalendar reports the invalid zone
	}
	t, err := v1.ParseTimeIn(s, zone)
	if err != nil {
		p.Problemf("%s %v", name, err)
		return open
	}
	return int64(t)
}

// Boolean returns nil for an absent parameter.
func (p *Params) Boolean(name string) *bool {
	s := p.Query.Get(name)
	if s == "" {
		return nil
	}
	v, err := strconv.ParseBool(s)
	if err != nil {
		p.Problemf("invalid %s %q: use true or false, or omit it", name, s)
		return nil
	}
	return &v
}

// DeviceRule describes a valid device ID in errors.
const DeviceRule = "a device id has 1 to 128 characters from A-Z a-z 0-9 . _ : @ = ~ - and must not begin with . @ = ~"

// Device is the filter, "" for none.
func (p *Params) Device() string {
	s := p.Query.Get("device")
	if s != "" && !telemetry.ValidDeviceID(s) {
		p.Problemf("invalid device id %q: %s", s, DeviceRule)
	}
	return s
}

// PathDevice is the device in the path.
func (p *Params) PathDevice() string {
	s := p.Path("id")
	if !telemetry.ValidDeviceID(s) {
		p.Problemf("invalid device id %q: %s", s, DeviceRule)
	}
	return s
}

// Position returns the position of the parameter cursor, or nil.
func (p *Params) Position() *Position {
	s := p.Query.Get("cursor")
	if s == "" {
		return nil
	}
	pos, err := DecodePosition(s)
	if err != nil {
		p.Problemf("%v", err)
		return nil
	}
	return &pos
}

// QueryParam describes a query parameter.
func QueryParam(name, doc string, schema *huma.Schema) *huma.Param {
	return &huma.Param{Name: name, In: "query", Description: doc, Schema: schema}
}

// Required marks a parameter as required.
func Required(p *huma.Param) *huma.Param {
	p.Required = true
	return p
}

// StringSchema returns the schema of a text.
func StringSchema() *huma.Schema { return &huma.Schema{Type: huma.TypeString} }

// PageParams describes the parameters limit and cursor.
func PageParams(most int) []*huma.Param {
	low, high := 1.0, float64(most)
	return []*huma.Param{
		QueryParam("limit", "maximum entries per page", &huma.Schema{Type: huma.TypeInteger, Minimum: &low, Maximum: &high, Default: v1.ReadingsLimitDefault}),
		QueryParam("cursor", "value of next from the previous page", StringSchema()),
	}
}

// PeriodParams describes the parameters from and to.
func PeriodParams() []*huma.Param {
	return []*huma.Param{
		QueryParam("from", "Start time, inclusive: RFC 3339, a date (UTC unless tz is set), or Unix seconds or milliseconds.", StringSchema()),
		QueryParam("to", "End time, exclusive: RFC 3339, a date (UTC unless tz is set), or Unix seconds or milliseconds.", StringSchema()),
	}
}

// DeviceParam describes the parameter device.
func DeviceParam() *huma.Param {
	return QueryParam("device", "filter by device", StringSchema())
}

// PathParam describes a path parameter.
func PathParam(name, doc string) *huma.Param {
	return &huma.Param{Name: name, In: "path", Required: true, Description: doc, Schema: StringSchema()}
}

// CheckDeviceID says what is wrong with the id of a device, "" for nothing.
func CheckDeviceID(id string) string {
	if telemetry.ValidDeviceID(id) {
		return ""
	}
	return DeviceRule
}

// Forced reports whether the parameter force is true.
func (p *Params) Forced() bool {
	force := p.Boolean("force")
	return force != nil && *force
}

// RequiredInt is a whole number that has to be given.
func (p *Params) RequiredInt(name string) int {
	n, err := strconv.Atoi(p.Query.Get(name))
	if err != nil {
		p.Problemf("invalid %s %q: use an integer", name, p.Query.Get(name))
	}
	return n
}

// AfterID reads the cursor of a list in the order of ids.
func (p *Params) AfterID() string {
	if p.Query.Get("cursor") == "" {
		return ""
	}
	id, err := DecodeDeviceCursor(p.Query.Get("cursor"))
	if err != nil {
		p.Problemf("%v", err)
	}
	return id
}

// PositiveInt reads a number, 0 if there is none.
func (p *Params) PositiveInt(name string) int {
	text := p.Query.Get(name)
	n, err := strconv.Atoi(text)
	if text != "" && (err != nil || n < 1) {
		p.Problemf("invalid %s %q: use a positive integer", name, text)
	}
	return n
}

// SensorsMax bounds the sensors of one request, each of which costs a store query per device.
const SensorsMax = 64

// Sensors returns the distinct, non-empty values of the sensor parameter. None means all sensors.
func (p *Params) Sensors() []string {
	names := slices.Compact(slices.Sorted(slices.Values(p.Query["sensor"])))
	names = slices.DeleteFunc(names, func(name string) bool { return name == "" })
	if len(names) > SensorsMax {
		p.Problemf("too many sensors: %d, the maximum is %d", len(names), SensorsMax)
	}
	return names
}

// OneSensor returns the sensor of a route that requires exactly one.
func (p *Params) OneSensor() string {
	name := p.Query.Get("sensor")
	switch {
	case name == "":
		p.Problemf("sensor is required: GET /api/v1/devices/{id} lists the sensors of a device")
	case len(name) > telemetry.NameBytesMax || !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return r < ' ' }):
		p.Problemf("invalid sensor %.140q: a name has up to %d bytes of UTF-8 without control characters", name, telemetry.NameBytesMax)
	}
	return name
}
