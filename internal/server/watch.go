package server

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
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/telemetry"
)

// Watch takes an operator's word about anomalies.
type Watch interface {
	// Maintain says that nothing of a device is an anomaly until a time of
	// receipt, in microseconds; one that has passed ends a maintenance.
	// ErrNotFound when the device is not known. Repeating it is harmless.
	Maintain(ctx context.Context, device string, until int64) error
	// Target sets how many false alarms a device may raise in 30 days, cluster-wide.
	// It returns when that is recorded; the shards follow. ErrInvalid for a number that is out of range.
	Target(ctx context.Context, perMonth float64) error
	// Range says what a sensor can measure, on every device; clear makes it
	// unknown again. ErrInvalid for an empty range.
	Range(ctx context.Context, r v1.SensorRange, clear bool) error
	// Settings are what Target and Range have set, and which shards do not follow yet.
	Settings(ctx context.Context) (v1.WatchSettings, error)
	// SetEndAfter sets the time for which a critical anomaly must be steady to end; 0 is never. ErrInvalid for a time that is out of range.
	SetEndAfter(ctx context.Context, after time.Duration) error
	// MarkNormal closes alerts as normal, so that their patterns count less for their devices. With undo, it unmutes their
	// rules instead. It reports for each alert whether that was possible.
	// After an error some alerts may have changed; a retry is harmless.
	MarkNormal(ctx context.Context, list []telemetry.Anomaly, undo bool) ([]bool, error)
}

const (
	maintenanceMax      = 366 * 24 * time.Hour // a forgotten maintenance hides every fault
	watchBodyBytesMax   = 4 << 10
	maintenanceExample  = `{"duration":"2h"}`
	maintenanceRequired = "an object with duration (2h30m) or until (RFC 3339), " + maintenanceExample + " for example"
)

func (s *Server) watchRoutes(mux *http.ServeMux) {
	done := map[string]*huma.Response{"204": {Description: "Done"}}
	schema := &huma.Schema{Type: huma.TypeObject, Properties: map[string]*huma.Schema{
		"duration": {Type: huma.TypeString, Description: "duration, starting now", Examples: []any{"2h"}}, "until": {Type: huma.TypeString, Format: "date-time"},
	}}
	s.plain(mux, rbac.Operator, huma.Operation{
		OperationID: "maintain", Method: http.MethodPut, Path: "/api/v1/devices/{id}/maintenance", Summary: "Start a maintenance window that suppresses a device's anomalies",
		Description: "Readings are still stored and scored, and the detectors keep learning, but no anomalies open until the window ends. At most 366 days.",
		Parameters:  []*huma.Param{pathParam("id", "device")}, Responses: done,
		RequestBody: &huma.RequestBody{Required: true, Description: maintenanceRequired, Content: map[string]*huma.MediaType{"application/json": {Schema: schema}}},
	}, s.maintain)
	s.plain(mux, rbac.Operator, huma.Operation{
		OperationID: "end-maintenance", Method: http.MethodDelete, Path: "/api/v1/devices/{id}/maintenance", Summary: "End a maintenance window early",
		Parameters: []*huma.Param{pathParam("id", "device")}, Responses: done,
	}, func(w http.ResponseWriter, r *http.Request, p *params) error {
		id := p.pathDevice()
		if err := p.err(); err != nil {
			return err
		}
		return s.watched(w, r, func(ctx context.Context) error { return s.backend.Watch.Maintain(ctx, id, 0) })
	})
	target := &huma.Schema{Type: huma.TypeObject, Properties: map[string]*huma.Schema{"alarms_per_device_month": {Type: huma.TypeNumber, Examples: []any{1}}}}
	s.plain(mux, rbac.Operator, huma.Operation{
		OperationID: "target", Method: http.MethodPut, Path: "/api/v1/anomalies/target", Summary: "Set the target number of false alarms per device in 30 days",
		Description: "Cluster-wide detector sensitivity, 0.001 to 10000; default: 1. Returns once the change is committed. Shards apply it within a second, or as soon as they have a leader.",
		Responses:   done,
		RequestBody: &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{"application/json": {Schema: target}}},
	}, s.setTarget)
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "settings", Method: http.MethodGet, Path: "/api/v1/anomalies/settings", Summary: "Get the false alarm target and physical sensor ranges",
		DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (v1.WatchSettings, error) {
		if err := p.err(); err != nil {
			return v1.WatchSettings{}, err
		}
		return s.backend.Watch.Settings(ctx)
	})
	s.rangeRoutes(mux, done)
	s.endAfterRoute()
}

// rangeRoutes are those of physical ranges.
func (s *Server) rangeRoutes(mux *http.ServeMux, done map[string]*huma.Response) {
	number := &huma.Schema{Type: huma.TypeNumber}
	schema := &huma.Schema{Type: huma.TypeObject, Properties: map[string]*huma.Schema{"min": number, "max": number}, Required: []string{"min", "max"}}
	const path = "/api/v1/anomalies/ranges/{sensor}"
	s.plain(mux, rbac.Operator, huma.Operation{
		OperationID: "set-range", Method: http.MethodPut, Path: path, Summary: "Set a sensor's physical range for all devices",
		Description: "A value outside the range raises an anomaly with the cause \"out of physical range\", even during warm-up. Returns once the change is committed. Shards apply it within a second, or as soon as they have a leader.",
		Parameters:  []*huma.Param{pathParam("sensor", "name")}, Responses: done,
		RequestBody: &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{"application/json": {Schema: schema}}},
	}, s.setRange)
	s.plain(mux, rbac.Operator, huma.Operation{
		OperationID: "clear-range", Method: http.MethodDelete, Path: path, Summary: "Remove a sensor's physical range",
		Parameters: []*huma.Param{pathParam("sensor", "name")}, Responses: done,
	}, func(w http.ResponseWriter, r *http.Request, p *params) error {
		name := p.path("sensor")
		if err := p.err(); err != nil {
			return err
		}
		return s.watched(w, r, func(ctx context.Context) error {
			return s.backend.Watch.Range(ctx, v1.SensorRange{Sensor: name}, true)
		})
	})
}

func (s *Server) setRange(w http.ResponseWriter, r *http.Request, p *params) error {
	name := p.path("sensor")
	if err := p.err(); err != nil {
		return err
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, watchBodyBytesMax))
	if err != nil {
		return s.bodyError(err, 0)
	}
	var want struct{ Min, Max *float64 }
	if err := json.Unmarshal(body, &want); err != nil || want.Min == nil || want.Max == nil {
		return newProblem(http.StatusBadRequest, `invalid range: send a body such as {"min":-40,"max":125}`)
	}
	err = s.watched(w, r, func(ctx context.Context) error {
		return s.backend.Watch.Range(ctx, v1.SensorRange{Sensor: name, Min: v1.Float(*want.Min), Max: v1.Float(*want.Max)}, false)
	})
	if errors.Is(err, v1.ErrInvalid) {
		return newProblem(http.StatusUnprocessableEntity, "%v", err)
	}
	return err
}

func (s *Server) setTarget(w http.ResponseWriter, r *http.Request, p *params) error {
	if err := p.err(); err != nil {
		return err
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, watchBodyBytesMax))
	if err != nil {
		return s.bodyError(err, 0)
	}
	var want struct {
		PerMonth *float64 `json:"alarms_per_device_month"`
	}
	if err := json.Unmarshal(body, &want); err != nil || want.PerMonth == nil {
		return newProblem(http.StatusBadRequest, `invalid false alarm target: send a body such as {"alarms_per_device_month":1}`)
	}
	err = s.watched(w, r, func(ctx context.Context) error { return s.backend.Watch.Target(ctx, *want.PerMonth) })
	if errors.Is(err, v1.ErrInvalid) {
		return newProblem(http.StatusUnprocessableEntity, "%v", err)
	}
	return err
}

// watched waits for the word to be in the log of the device's shard.
func (s *Server) watched(w http.ResponseWriter, r *http.Request, say func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(r.Context(), attributesWait)
	defer cancel()
	if err := say(ctx); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (s *Server) maintain(w http.ResponseWriter, r *http.Request, p *params) error {
	id := p.pathDevice()
	if err := p.err(); err != nil {
		return err
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, watchBodyBytesMax))
	if err != nil {
		return s.bodyError(err, 0)
	}
	until, err := maintenanceEnd(body, clock.Wall(time.Now()))
	if err != nil {
		return newProblem(http.StatusBadRequest, "%v", err)
	}
	return s.watched(w, r, func(ctx context.Context) error { return s.backend.Watch.Maintain(ctx, id, until.UnixMicro()) })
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
