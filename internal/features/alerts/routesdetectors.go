package alerts

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/fleet"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/duration"
)

const (
	maintenanceMax      = 366 * 24 * time.Hour // a forgotten maintenance hides every fault
	watchBodyBytesMax   = 4 << 10
	maintenanceExample  = `{"duration":"2h"}`
	maintenanceRequired = "an object with duration (2h30m) or until (RFC 3339), " + maintenanceExample + " for example"
)

func (s *routes) watchRoutes() {
	done := map[string]*huma.Response{"204": {Description: "Done"}}
	schema := &huma.Schema{Type: huma.TypeObject, Properties: map[string]*huma.Schema{
		"duration": {Type: huma.TypeString, Description: "duration, starting now", Examples: []any{"2h"}}, "until": {Type: huma.TypeString, Format: "date-time"},
	}}
	s.RegisterPlain(rbac.Operator, huma.Operation{
		OperationID: "maintain", Method: http.MethodPut, Path: "/api/v1/devices/{id}/maintenance", Summary: "Start a maintenance window that suppresses a device's anomalies",
		Description: "Readings are still stored and scored, and the detectors keep learning, but no anomalies open until the window ends. At most 366 days.",
		Parameters:  []*huma.Param{httpapi.PathParam("id", "device")}, Responses: done,
		RequestBody: &huma.RequestBody{Required: true, Description: maintenanceRequired, Content: map[string]*huma.MediaType{"application/json": {Schema: schema}}},
	}, s.maintain)
	s.RegisterPlain(rbac.Operator, huma.Operation{
		OperationID: "end-maintenance", Method: http.MethodDelete, Path: "/api/v1/devices/{id}/maintenance", Summary: "End a maintenance window early",
		Parameters: []*huma.Param{httpapi.PathParam("id", "device")}, Responses: done,
	}, func(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
		id := p.PathDevice()
		if err := p.Err(); err != nil {
			return err
		}
		return s.watched(w, r, func(ctx context.Context) error { return s.service.Shards.Maintain(ctx, id, 0) })
	})
	target := &huma.Schema{Type: huma.TypeObject, Properties: map[string]*huma.Schema{"alarms_per_device_month": {Type: huma.TypeNumber, Examples: []any{1}}}}
	s.RegisterPlain(rbac.Operator, huma.Operation{
		OperationID: "target", Method: http.MethodPut, Path: "/api/v1/anomalies/target", Summary: "Set the target number of false alarms per device in 30 days",
		Description: "Cluster-wide detector sensitivity, 0.001 to 10000; default: 1. Returns once the change is committed. Shards apply it within a second, or as soon as they have a leader.",
		Responses:   done,
		RequestBody: &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{"application/json": {Schema: target}}},
	}, s.setTarget)
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "settings", Method: http.MethodGet, Path: "/api/v1/anomalies/settings", Summary: "Get the false alarm target and physical sensor ranges",
		DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (v1.WatchSettings, error) {
		if err := p.Err(); err != nil {
			return v1.WatchSettings{}, err
		}
		return s.service.Settings(ctx)
	})
	s.rangeRoutes(done)
	s.endAfterRoute()
}

// rangeRoutes are those of physical ranges.
func (s *routes) rangeRoutes(done map[string]*huma.Response) {
	number := &huma.Schema{Type: huma.TypeNumber}
	schema := &huma.Schema{Type: huma.TypeObject, Properties: map[string]*huma.Schema{"min": number, "max": number}, Required: []string{"min", "max"}}
	const path = "/api/v1/anomalies/ranges/{sensor}"
	s.RegisterPlain(rbac.Operator, huma.Operation{
		OperationID: "set-range", Method: http.MethodPut, Path: path, Summary: "Set a sensor's physical range for all devices",
		Description: "A value outside the range raises an anomaly with the cause \"out of physical range\", even during warm-up. Returns once the change is committed. Shards apply it within a second, or as soon as they have a leader.",
		Parameters:  []*huma.Param{httpapi.PathParam("sensor", "name")}, Responses: done,
		RequestBody: &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{"application/json": {Schema: schema}}},
	}, s.setRange)
	s.RegisterPlain(rbac.Operator, huma.Operation{
		OperationID: "clear-range", Method: http.MethodDelete, Path: path, Summary: "Remove a sensor's physical range",
		Parameters: []*huma.Param{httpapi.PathParam("sensor", "name")}, Responses: done,
	}, func(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
		name := p.Path("sensor")
		if err := p.Err(); err != nil {
			return err
		}
		return s.watched(w, r, func(ctx context.Context) error {
			return s.service.Range(ctx, v1.SensorRange{Sensor: name}, true)
		})
	})
}

func (s *routes) setRange(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	name := p.Path("sensor")
	if err := p.Err(); err != nil {
		return err
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, watchBodyBytesMax))
	if err != nil {
		return s.BodyError(err)
	}
	var want struct{ Min, Max *float64 }
	if err := json.Unmarshal(body, &want); err != nil || want.Min == nil || want.Max == nil {
		return httpapi.Problemf(http.StatusBadRequest, `invalid range: send a body such as {"min":-40,"max":125}`)
	}
	err = s.watched(w, r, func(ctx context.Context) error {
		return s.service.Range(ctx, v1.SensorRange{Sensor: name, Min: v1.Float(*want.Min), Max: v1.Float(*want.Max)}, false)
	})
	if errors.Is(err, v1.ErrInvalid) {
		return httpapi.Problemf(http.StatusUnprocessableEntity, "%v", err)
	}
	return err
}

func (s *routes) setTarget(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	if err := p.Err(); err != nil {
		return err
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, watchBodyBytesMax))
	if err != nil {
		return s.BodyError(err)
	}
	var want struct {
		PerMonth *float64 `json:"alarms_per_device_month"`
	}
	if err := json.Unmarshal(body, &want); err != nil || want.PerMonth == nil {
		return httpapi.Problemf(http.StatusBadRequest, `invalid false alarm target: send a body such as {"alarms_per_device_month":1}`)
	}
	err = s.watched(w, r, func(ctx context.Context) error { return s.service.Target(ctx, *want.PerMonth) })
	if errors.Is(err, v1.ErrInvalid) {
		return httpapi.Problemf(http.StatusUnprocessableEntity, "%v", err)
	}
	return err
}

// watched waits for the word to be in the log of the device's shard.
func (s *routes) watched(w http.ResponseWriter, r *http.Request, say func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(r.Context(), fleet.AttributesTimeout)
	defer cancel()
	if err := say(ctx); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (s *routes) maintain(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	id := p.PathDevice()
	if err := p.Err(); err != nil {
		return err
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, watchBodyBytesMax))
	if err != nil {
		return s.BodyError(err)
	}
	until, err := maintenanceEnd(body, clock.Wall(time.Now()))
	if err != nil {
		return httpapi.Problemf(http.StatusBadRequest, "%v", err)
	}
	return s.watched(w, r, func(ctx context.Context) error { return s.service.Shards.Maintain(ctx, id, until.UnixMicro()) })
}

func maintenanceEnd(body []byte, now time.Time) (time.Time, error) {
	var want struct {
		Duration string
		Until    *time.Time
	}
	if err := json.Unmarshal(body, &want); err != nil || (want.Duration == "") == (want.Until == nil) {
		return now, errors.New("invalid maintenance request: send " + maintenanceRequired)
	}
	end := now
	if want.Until != nil {
		end = *want.Until
	} else {
		d, err := duration.Parse(want.Duration)
		if err != nil {
			return now, err
		}
		end = now.Add(d)
	}
	if !end.After(now) || end.After(now.Add(maintenanceMax)) {
		return now, errors.New("maintenance must end within the next 366 days: choose an end in that range, or use DELETE to end it now")
	}
	return end, nil
}
