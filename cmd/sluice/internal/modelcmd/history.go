package modelcmd

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/anomaly/scoring"
	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/store"
)

// sensorsNamedMax is how many sensors a query names. With more, it reads all.
const sensorsNamedMax = 32

// history is the stored readings of some devices.
type history struct {
	client *client.Client
	ids    []string

	inputs   []string // of validity
	validity interpret.Validity
}

func openHistory(ctx context.Context, cl *client.Client, devices, groups []string) (*history, error) {
	h := &history{client: cl, ids: slices.Clone(devices)}
	for _, id := range devices {
		if _, err := cl.Device(ctx, id); err != nil {
			return nil, err
		}
	}
	for _, group := range groups {
		before := len(h.ids)
		for d, err := range cl.Devices(ctx, v1.ModelAssignment{Group: group}.Where()) {
			if err != nil {
				return nil, err
			}
			h.ids = append(h.ids, d.ID)
		}
		if len(h.ids) == before {
			return nil, fmt.Errorf("group %q has no devices: see `sluice group list`", group)
		}
	}
	slices.Sort(h.ids)
	h.ids = slices.Compact(h.ids)
	return h, nil
}

func (h *history) devices() []string { return h.ids }

// sensors omits the outputs of models, and sensors that some devices lack.
func (h *history) sensors(ctx context.Context, p period) (sensors []string, err error) {
	models, err := h.client.Models(ctx)
	if err != nil {
		return nil, err
	}
	reporters, reporting := map[string][]string{}, map[string]bool{}
	for r, err := range h.client.Latest(ctx, client.LatestQuery{Devices: h.ids}) {
		if err != nil {
			return nil, err
		}
		reporters[r.Sensor], reporting[r.DeviceID] = append(reporters[r.Sensor], r.DeviceID), true
	}
	for _, m := range models {
		for _, series := range m.Series {
			delete(reporters, series)
		}
	}
	var omitted []string
	for sensor, devices := range reporters {
		found := false
		if len(devices) == len(reporting) {
			if found, err = h.hasReadings(ctx, devices, sensor, p); err != nil {
				return nil, err
			}
		}
		if found {
			sensors = append(sensors, sensor)
		} else {
			omitted = append(omitted, sensor)
		}
	}
	if slices.Sort(omitted); len(omitted) > 0 && len(sensors) > 0 {
		warn("omitting sensors that some devices lack, or that have no readings in the period: %s", abridge(omitted))
	}
	slices.Sort(sensors)
	return sensors, nil
}

func (h *history) hasReadings(ctx context.Context, devices []string, sensor string, p period) (bool, error) {
	for _, id := range devices {
		if points, err := h.read(ctx, store.Query{Device: id, Sensor: sensor, From: p.from, To: p.to, Limit: 1}); err != nil || len(points) > 0 {
			return err == nil, err
		}
	}
	return false, nil
}

func readingsQuery(device string, p period) client.ReadingsQuery {
	q := client.ReadingsQuery{Device: device}
	if p.from != math.MinInt64 {
		q.From = time.UnixMicro(p.from)
	}
	if p.to != math.MaxInt64 {
		q.To = time.UnixMicro(p.to)
	}
	return q
}

// pointOf converts a good number, which is all that a query returns by default.
func pointOf(r *v1.Reading) *store.Point {
	return &store.Point{Time: int64(r.Time), Sensor: r.Sensor, Value: float64(r.Value), Quality: r.Quality}
}

// read implements scoring.Reader.
func (h *history) read(ctx context.Context, q store.Query) (points []store.Point, err error) {
	query := readingsQuery(q.Device, period{q.From, q.To})
	query.Sensor, query.Desc, query.Page = q.Sensor, q.Desc, q.Limit
	for r, err := range h.client.Readings(ctx, query) {
		if err != nil {
			return nil, err
		}
		if p := pointOf(&r); q.Matches(p) {
			if points = append(points, *p); len(points) == q.Limit {
				break
			}
		}
	}
	return points, nil
}

func (h *history) scan(ctx context.Context, device string, f *scoring.Features, p period, add func(*scoring.Stream, *store.Point) error) (s *scoring.Stream, err error) {
	if err := h.loadValidity(ctx, f.Sensors); err != nil {
		return nil, err
	}
	if s = f.NewStream(); p.from != math.MinInt64 {
		if s, err = f.Resume(ctx, h.validity.Reader(h.read), device, p.from); err != nil {
			return nil, err
		}
	}
	query := readingsQuery(device, p)
	if len(f.Sensors) <= sensorsNamedMax {
		query.Sensors = f.Sensors
	}
	for r, err := range h.client.Readings(ctx, query) {
		if err != nil {
			return nil, err
		}
		point := pointOf(&r)
		h.validity.Mark(device, point)
		if err := add(s, point); err != nil {
			return nil, err
		}
	}
	return s, nil
}
