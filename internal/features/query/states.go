package query

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// One request for a timeline reads the store at most statesQueriesMax times. Each query asks for ten times as many
// readings as the previous one, up to ReadingsLimitMax, because a state can be repeated any number of times.
const statesQueriesMax = 5

func (s *routes) statesRoute() {
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "state-timeline", Method: http.MethodGet, Path: "/api/v1/devices/{id}/states", Summary: "Get the state timeline of a sensor",
		Description: "Consecutive equal readings form one interval. The first interval is the state in force at from. " +
			"The state of a declared sensor also ends with a bad or invalid reading, and after three silent intervals.",
		Parameters: slices.Concat([]*huma.Param{
			httpapi.PathParam("id", "device"), httpapi.Required(httpapi.QueryParam("sensor", "sensor name", httpapi.StringSchema())),
			httpapi.QueryParam("include", "bad also returns intervals that are bad, stale or uncertain", httpapi.StringSchema()), httpapi.AfterWriteParam(),
		}, httpapi.PeriodParams(), httpapi.PageParams(v1.ReadingsLimitMax)),
		DefaultStatus: http.StatusOK,
	}, s.getStates)
}

func (s *routes) getStates(ctx context.Context, p *httpapi.Params) (list v1.StateIntervalList, err error) {
	t := timeline{limit: p.Limit(v1.ReadingsLimitMax)}
	t.query = store.Query{Device: p.PathDevice(), Sensor: p.OneSensor(), Include: telemetry.QualityText | p.Include(telemetry.QualityMarked)}
	t.query.From, t.query.To = p.Period()
	if c := p.Query.Get("cursor"); c != "" {
		if err := t.resume(c); err != nil {
			p.Problemf("%v", err)
		}
	}
	release, err := s.BeginRead(ctx, p, t.query.Device)
	if err != nil {
		return list, err
	}
	defer release()
	history, err := t.prepare(ctx, s)
	if err != nil {
		return list, err
	}
	more, err := t.read(ctx, history)
	switch {
	case err != nil:
	case more:
		list.Next = t.cursor()
	case t.last == nil: // an unknown device is an error, an empty range is not
		_, err = s.Fleet.Device(ctx, t.query.Device)
	case t.query.To <= clock.Micros(time.Now()):
		t.finish(new(v1.Time(t.query.To)))
	case t.heldUntil() <= clock.Micros(time.Now()):
		t.finish(new(v1.Time(t.heldUntil())))
	default:
		t.finish(nil)
	}
	list.States = httpapi.NotNil(t.finished)
	return list, err
}

// timeline merges readings into one page of intervals. The cursor carries the unfinished interval, so the result does
// not depend on where pages end.
type timeline struct {
	query    store.Query
	limit    int
	finished []v1.StateInterval
	declared sensor.Declaration
	showsBad bool

	// The unfinished interval; there is none if last is nil.
	last     *store.Point
	since    int64
	readings int64
}

// prepare finds the declaration. The bad readings of a declared sensor end a state, also if they are not shown.
func (t *timeline) prepare(ctx context.Context, s *routes) (_ *stateHistory, err error) {
	t.showsBad = t.query.Include&telemetry.QualityBad != 0
	if t.declared, err = s.declarationOf(ctx, t.query.Device, t.query.Sensor); err != nil {
		return nil, err
	}
	if t.declared.Declared() {
		t.query.Include = telemetry.QualityMarked
	}
	d, err := s.Fleet.Device(ctx, t.query.Device)
	if err != nil && !errors.Is(err, v1.ErrNotFound) {
		return nil, err
	}
	isBoolean := func(r v1.Reading) bool { return r.Sensor == t.query.Sensor && r.Quality&telemetry.QualityBool != 0 }
	return &stateHistory{server: s, declared: &t.declared, boolean: slices.ContainsFunc(d.Latest, isBoolean)}, nil
}

// heldUntil returns the time at which the unfinished interval ends without a further reading.
func (t *timeline) heldUntil() int64 { return interpret.HeldUntil(&t.declared, t.last.Time) }

// read fills the page, and reports whether it stopped before the end of the range.
func (t *timeline) read(ctx context.Context, r *stateHistory) (more bool, err error) {
	q := t.query
	if q.From == q.To {
		return false, nil
	}
	if t.last == nil && q.From != math.MinInt64 {
		before := q
		before.From, before.To, before.Desc, before.Limit = math.MinInt64, q.From, true, 2
		points, _, err := readInArrivalOrder(ctx, r, before)
		if err != nil {
			return false, err
		}
		if len(points) > 0 {
			t.last, t.since = &points[len(points)-1], q.From
		}
	}
	q.Limit = t.limit + 1
	if t.readings > 0 {
		q.From = max(q.From, t.last.Time)
	}
	for range statesQueriesMax {
		points, complete, err := readInArrivalOrder(ctx, r, q)
		if err != nil {
			return false, err
		}
		known := slices.IndexFunc(points, func(p store.Point) bool { return t.readings > 0 && p.Compare(t.last) == 0 })
		for i := known + 1; i < len(points); i++ {
			if t.add(&points[i]); len(t.finished) == t.limit {
				return true, nil
			}
		}
		if complete {
			return false, nil
		}
		q.From = points[len(points)-1].Time + 1
		q.Limit = min(10*q.Limit, v1.ReadingsLimitMax)
	}
	return true, nil
}

// readInArrivalOrder returns about a page of readings, ascending by time and arrival, with all readings of each time.
func readInArrivalOrder(ctx context.Context, r *stateHistory, q store.Query) (points []store.Point, complete bool, err error) {
	for {
		if points, err = r.Readings(ctx, q); err != nil {
			return nil, false, err
		}
		if complete = len(points) < q.Limit; complete {
			break
		}
		last := points[len(points)-1].Time
		if n := slices.IndexFunc(points, func(p store.Point) bool { return p.Time == last }); n > 0 {
			points = points[:n]
			break
		}
		if q.Limit >= v1.ReadingsLimitMax {
			return nil, false, httpapi.Invalidf("the sensor has %d or more readings at %s: select another time range, and check the device's clock", q.Limit, v1.Time(last))
		}
		q.Limit = min(10*q.Limit, v1.ReadingsLimitMax)
	}
	slices.SortStableFunc(points, func(a, b store.Point) int {
		return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Received, b.Received))
	})
	return points, complete, nil
}

func (t *timeline) add(p *store.Point) {
	if key := telemetry.ParseKey(p.Sensor); key.IsText && interpret.EffectOf(&t.declared, &key, p.Value) == interpret.Keeps {
		return
	}
	switch {
	case t.last == nil, t.readings == 0 && p.Time == t.since: // no earlier state reaches into the range
		t.since = p.Time
	case p.Time > t.heldUntil(), p.Sensor != t.last.Sensor || p.Value != t.last.Value || (p.Quality^t.last.Quality)&telemetry.QualityBool != 0:
		t.finish(new(v1.Time(p.Time)))
		t.since, t.readings = p.Time, 0
	}
	t.last = p
	t.readings++
}

func (t *timeline) finish(to *v1.Time) {
	key := telemetry.ParseKey(t.last.Sensor)
	if to != nil && t.heldUntil() < int64(*to) {
		to = new(v1.Time(t.heldUntil()))
	}
	if t.heldUntil() <= t.since || key.Status != telemetry.StatusGood && !t.showsBad {
		return
	}
	in := v1.StateInterval{From: v1.Time(t.since), To: to, Status: key.Status, Readings: t.readings}
	switch {
	case key.IsText:
		in.Kind, in.State = v1.StateText, key.Text
	case t.last.Quality&telemetry.QualityBool == 0:
		in.Kind, in.State = v1.StateNumber, string(v1.AppendFloat(nil, t.last.Value, 64))
	case t.last.Value != 0:
		in.Kind, in.State = v1.StateBoolean, "on"
	default:
		in.Kind, in.State = v1.StateBoolean, "off"
	}
	t.finished = append(t.finished, in)
}

// statesCursor is the fixed part of a cursor, see FORMAT.md.
type statesCursor struct {
	Since, Readings, Time int64
	Value                 float64
	Quality               telemetry.Quality
}

func (t *timeline) scope() string { return t.query.Device + " " + t.query.Sensor }

func (t *timeline) cursor() string {
	c := statesCursor{Since: t.since, Readings: t.readings, Time: t.last.Time, Value: t.last.Value, Quality: t.last.Quality}
	b, _ := binary.Append(nil, binary.LittleEndian, c) // cannot fail for a type of fixed size
	return httpapi.EncodeCursor(httpapi.CursorStates, t.scope(), append(b, t.last.Sensor...))
}

func (t *timeline) resume(cursor string) error {
	b, err := httpapi.DecodeCursor(httpapi.CursorStates, t.scope(), cursor)
	if err != nil {
		return err
	}
	var c statesCursor
	n, err := binary.Decode(b, binary.LittleEndian, &c)
	if err != nil {
		return httpapi.InvalidCursor(cursor)
	}
	t.since, t.readings = c.Since, c.Readings
	t.last = &store.Point{Time: c.Time, Sensor: string(b[n:]), Value: c.Value, Quality: c.Quality}
	return nil
}
