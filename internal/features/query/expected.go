package query

import (
	"context"
	"math"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/store"
)

// Rows have a reading's score, but not what was expected of it: that would triple their size. A detector is a function of the
// readings of its series, so it is run again.
const (
	// ExpectedHistory is how many earlier readings the detector learns from: one page.
	ExpectedHistory = v1.ReadingsLimitMax
	// ExpectedHistoryInDatabase is less, because there each message of a device lies on another page of the table.
	ExpectedHistoryInDatabase = 5000
	// expectedPages bounds what one answer reads to be thinned out: about a second of work.
	expectedPages = 5
)

func (s *routes) expectedRoute() {
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "expected", Method: http.MethodGet, Path: "/api/v1/devices/{id}/expected", Summary: "Get a sensor's readings with their expected bands, in time order",
		Description: "Reruns the detector over stored readings, starting up to 100,000 readings (5,000 with a database) before the first one returned. If to is omitted, the period ends ten minutes from now.",
		Parameters: slices.Concat([]*huma.Param{httpapi.PathParam("id", "device"), httpapi.QueryParam("sensor", "sensor name; required", httpapi.StringSchema())}, httpapi.PeriodParams(), []*huma.Param{
			httpapi.QueryParam("before", "number of readings to include before from, or before the end if from is omitted", &huma.Schema{Type: huma.TypeInteger}),
			httpapi.QueryParam("step", "downsampling interval, such as 30s or 1h; returns only the lowest, highest and most anomalous reading per interval", httpapi.StringSchema()),
			httpapi.AfterWriteParam(),
		}, httpapi.PageParams(v1.ExpectedLimitMax)),
		DefaultStatus: http.StatusOK,
	}, s.getExpected)
}

// expectedQuery is a question for readings with their bands.
type expectedQuery struct {
	store.Query
	before int
	step   int64 // microseconds; 0 keeps all

	declared sensor.Declaration
}

func parseExpected(p *httpapi.Params) (q expectedQuery) {
	q.Device = p.PathDevice()
	q.Sensor = p.Query.Get("sensor")
	q.Limit = p.Limit(v1.ExpectedLimitMax)
	if q.From, q.To = p.Period(); q.Sensor == "" {
		p.Problemf("sensor is required: GET /api/v1/devices/{id} lists the sensors under latest")
	}
	if q.To == math.MaxInt64 { // one reading of a wrong clock must not take a cursor past all that are to come
		q.To = clock.Micros(time.Now()) + readings.FutureMax
	}
	if text := p.Query.Get("before"); text != "" {
		var err error
		if q.before, err = strconv.Atoi(text); err != nil || q.before < 1 || q.before > v1.ExpectedLimitMax {
			p.Problemf("invalid before %q: use a number from 1 to %d, or set an earlier from", text, v1.ExpectedLimitMax)
		}
	}
	if text := p.Query.Get("step"); text != "" {
		step, err := ParseStep(text)
		if q.step = step.Microseconds(); err != nil {
			p.Problemf("%s", httpapi.WithoutKind(err, v1.ErrInvalid))
		}
	}
	return q
}

func (s *routes) getExpected(ctx context.Context, p *httpapi.Params) (list v1.ExpectedList, err error) {
	q := parseExpected(p)
	var r *rerun
	if c := p.Query.Get("cursor"); c != "" {
		if r, err = decodeRerun(&q.Query, c); err != nil {
			p.Problemf("%v", err)
		}
	}
	release, err := s.BeginRead(ctx, p, q.Device)
	if err != nil {
		return list, err
	}
	defer release()
	if q.declared, err = s.declarationOf(ctx, q.Device, q.Sensor); err != nil {
		return list, err
	}
	if r == nil {
		if r, err = s.beginRerun(ctx, &q); err != nil {
			return list, err
		}
	}
	out := thinned{step: q.step, limit: q.Limit}
	if list.More, err = s.continueRerun(ctx, &q, r, &out); err != nil {
		return list, err
	}
	list.Readings = httpapi.NotNil(out.end())
	list.Learned = r.monitor.Readings(0)
	list.Whole = r.whole
	list.Next = r.cursor(&q.Query)
	list.Omitted = out.added - len(list.Readings)
	return list, nil
}

// beginRerun returns a detector that has learned from what lies before the readings to be shown.
func (s *routes) beginRerun(ctx context.Context, q *expectedQuery) (*rerun, error) {
	device, err := s.Fleet.Device(ctx, q.Device)
	if err != nil {
		return nil, err
	}
	settings, err := s.Detectors.Settings(ctx)
	if err != nil {
		return nil, err
	}
	r := newRerun(float64(settings.AlarmsPerDeviceMonth), len(device.Latest)-len(device.Outputs))
	history := ExpectedHistory
	if s.InDatabase {
		history = ExpectedHistoryInDatabase + q.before
	}
	past := store.Query{Device: q.Device, Sensor: q.Sensor, From: math.MinInt64, To: q.From, Desc: true, Limit: history + 1}
	if q.From == math.MinInt64 && q.before > 0 {
		past.To = q.To
	}
	var points []store.Point
	if past.From < past.To {
		if points, err = s.Shards.Readings(ctx, past); err != nil {
			return nil, err
		}
	}
	r.whole = len(points) <= history
	for _, p := range slices.Backward(points[min(q.before, len(points)):]) {
		r.step(&p, &q.declared)
	}
	return r, nil
}

// continueRerun scores what follows the last reading of r, and reports whether it has stopped before the end of the period.
func (s *routes) continueRerun(ctx context.Context, q *expectedQuery, r *rerun, out *thinned) (more bool, err error) {
	page := store.Query{Device: q.Device, Sensor: q.Sensor, To: q.To, Limit: q.Limit + 1}
	if q.step > 0 {
		page.Limit = v1.ReadingsLimitMax
	}
	for range expectedPages {
		if page.From = r.last.Time; r.last.Time != math.MinInt64 {
			page.After = &store.Point{Time: r.last.Time, Sensor: q.Sensor, Value: r.last.Value}
		}
		if page.From >= page.To {
			return false, nil
		}
		points, err := s.Shards.Readings(ctx, page)
		if err != nil {
			return false, err
		}
		for i := range points {
			if !out.room(points[i].Time) {
				return true, nil
			}
			out.add(r.step(&points[i], &q.declared))
		}
		if len(points) < page.Limit {
			return false, nil
		}
	}
	return true, nil
}
