package models

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/feed"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	surveyDevicesMax = 20 // per group
	warningsMax      = 10
)

// targetsOf returns the assignments of a request, without their version.
func targetsOf(t *v1.ModelTargets) (targets []v1.ModelAssignment, err error) {
	if t.All == (len(t.Groups)+len(t.Devices) > 0) {
		return nil, invalid("select either groups and devices, or all")
	}
	for _, group := range t.Groups {
		if err := telemetry.CheckGroup(group); err != nil {
			return nil, statusError{err, v1.ErrInvalid}
		}
		targets = append(targets, v1.ModelAssignment{Group: group})
	}
	for _, id := range t.Devices {
		if !telemetry.ValidDeviceID(id) {
			return nil, invalid("invalid device id %.140q", id)
		}
		targets = append(targets, v1.ModelAssignment{Device: id})
	}
	if t.All {
		targets = []v1.ModelAssignment{{}}
	}
	return targets, nil
}

// remove reports whether the target had an assignment.
func (d *document) remove(target v1.ModelAssignment) bool {
	before := len(d.Assignments)
	d.Assignments = slices.DeleteFunc(d.Assignments, func(a v1.ModelAssignment) bool { return a.Group == target.Group && a.Device == target.Device })
	return len(d.Assignments) < before
}

func (d *document) assign(number int, targets []v1.ModelAssignment) error {
	v, err := d.version(number)
	if err != nil {
		return err
	}
	for _, a := range targets {
		d.remove(a)
		a.Version = v.Version
		if d.Assignments = append(d.Assignments, a); len(d.Assignments) > assignmentsMax {
			return invalid("a model has at most %d assignments: put the devices into a group", assignmentsMax)
		}
	}
	return nil
}

// Assign applies to all readings that are acknowledged after it returns.
func (s *Service) Assign(ctx context.Context, name string, to v1.ModelTargets) (out v1.ModelAssignments, err error) {
	targets, err := targetsOf(&to)
	if err != nil {
		return out, err
	}
	d, err := s.document(ctx, name)
	if err == nil {
		err = d.assign(to.Version, targets) // a refused request must not leave a consumer
	}
	if err != nil {
		return out, err
	}
	if out.Warnings, err = s.survey(ctx, d, targets); err != nil {
		return out, err
	}
	if err := s.Feed.Create(ctx, consumerOf(name), feed.Latest); err != nil { // first, so that the model never runs without a position
		return out, fmt.Errorf("create the feed consumer of model %s: %w", name, err)
	}
	if d, err = s.change(ctx, name, false, func(d *document) error { return d.assign(to.Version, targets) }); err != nil {
		return out, err
	}
	out.Assignments = d.describe().Assignments
	return out, nil
}

// survey warns of targets without devices, and of devices that lack a sensor.
func (s *Service) survey(ctx context.Context, d *document, targets []v1.ModelAssignment) (warnings []string, err error) {
	for _, a := range targets[:min(len(targets), warningsMax)] {
		devices, err := s.Shards.Devices(ctx, machine.DeviceQuery{Where: a.Where(), Limit: surveyDevicesMax, Tell: machine.TellAll, Now: clock.Micros(time.Now())})
		if err != nil {
			return nil, fmt.Errorf("look up devices: %w", err)
		}
		if len(devices) == 0 {
			warnings = append(warnings, "no known device matches "+a.Target())
		} else if lack := d.firstLack(devices); lack != "" {
			warnings = append(warnings, lack)
		}
	}
	return warnings, nil
}

func (d *document) firstLack(devices []machine.Device) string {
	for i := range devices {
		dev := &devices[i]
		v, err := d.version(d.assigned(dev))
		if err != nil || len(dev.Latest) == 0 {
			continue
		}
		for _, sensor := range d.sensors(v) {
			if !slices.ContainsFunc(dev.Latest, func(l machine.Latest) bool { return l.Sensor == sensor }) {
				return fmt.Sprintf("device %s has not reported a number for sensor %q", dev.ID, sensor)
			}
		}
	}
	return ""
}

// Unassign removes a model from its devices. Repeating it completes a failed attempt.
func (s *Service) Unassign(ctx context.Context, name string, from v1.ModelTargets) (out v1.ModelAssignments, err error) {
	targets, err := targetsOf(&from)
	if err != nil {
		return out, err
	} else if from.Version != 0 {
		return out, invalid("an assignment is removed whatever its version: omit the version")
	}
	d, err := s.change(ctx, name, false, func(d *document) error {
		if out.Warnings = nil; from.All {
			d.Assignments = nil
			return nil
		}
		for _, a := range targets {
			if !d.remove(a) && len(out.Warnings) < warningsMax {
				out.Warnings = append(out.Warnings, fmt.Sprintf("model %s had no assignment to %s", name, a.Target()))
			}
		}
		return nil
	})
	if err != nil {
		return out, err
	}
	if len(d.Assignments) == 0 {
		if err := s.Feed.Delete(ctx, consumerOf(name)); err != nil && !errors.Is(err, v1.ErrNotFound) {
			return out, fmt.Errorf("delete the feed consumer of model %s: %w", name, err)
		}
	}
	if err := s.closeAbandoned(ctx, name); err != nil {
		return out, fmt.Errorf("close the anomalies of model %s: %w", name, err)
	}
	out.Assignments = d.describe().Assignments
	return out, nil
}
