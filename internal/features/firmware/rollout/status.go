package rollout

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
	"github.com/sluice-iot/sluice/internal/features/firmware/state/cohort"
	"github.com/sluice-iot/sluice/internal/features/jobs"
	"github.com/sluice-iot/sluice/shard/device"
)

// List returns all rollouts, the newest first. Of those that have ended for good and need nobody it has only the record.
func (s *Service) List(ctx context.Context) ([]rolloutspec.Rollout, error) {
	var out []rolloutspec.Rollout
	for _, r := range s.records(ctx) {
		one := rolloutspec.Rollout{Record: *r}
		var err error
		if r.Active() {
			err = s.describe(ctx, &one)
		} else if r.State == rolloutspec.Halted {
			err = s.describeWays(ctx, &one)
		}
		if err != nil {
			return nil, err
		}
		out = append(out, one)
	}
	return out, nil
}

// Get returns one, with a census of this moment if it runs.
func (s *Service) Get(ctx context.Context, id string) (rolloutspec.Rollout, error) {
	r, err := s.record(ctx, id)
	if err != nil {
		return rolloutspec.Rollout{}, err
	}
	out := rolloutspec.Rollout{Record: *r}
	err = s.describe(ctx, &out)
	return out, err
}

func (s *Service) describe(ctx context.Context, out *rolloutspec.Rollout) error {
	job, err := s.Jobs.Get(ctx, out.ID)
	if errors.Is(err, device.ErrNotFound) {
		out.Notes = append(out.Notes, "the rollout has no job")
		return nil
	} else if err != nil {
		return err
	}
	report, err := s.ask(ctx, &out.Record, nil, s.now())
	if err != nil {
		return err
	}
	out.Devices, out.Running, out.Progress, out.Notes = report.Devices, report.Running, job.Progress, job.Holds
	if out.State == rolloutspec.Halted {
		return s.describeWays(ctx, out)
	} else if out.State != rolloutspec.Running {
		return nil
	}
	out.Node, _ = s.Leader()
	v := s.judge(&out.Record, &job, report)
	out.Census, out.Suspects, out.Reason = report.Census, report.Suspects, v.Reason
	switch {
	case job.Status == jobs.Paused:
		out.State = rolloutspec.Paused
	case v.Outcome == cohort.Doubt:
		out.State = rolloutspec.Held
	case v.Outcome == cohort.Pass && out.WaitsForOperator():
		out.State, out.Reason = rolloutspec.Held, "the stage has passed and is waiting for operator approval"
	}
	if c := &out.Census; c.Fresh.Blind+c.Earlier.Blind > 0 {
		out.Notes = append(out.Notes, fmt.Sprintf("%d updated devices cannot be checked for anomalies: they send no readings, or their detectors are still warming up", c.Fresh.Blind+c.Earlier.Blind))
	}
	would := out.Record
	s.findWays(&would, out.From)
	for _, way := range would.Back {
		if way.Job == "" && !out.NoBack {
			out.Notes = append(out.Notes, missingFirmware(&way))
		}
	}
	return nil
}

func missingFirmware(w *rolloutspec.Way) string {
	if w.From == "" {
		return fmt.Sprintf("cannot roll back %d devices that reported no previous version: specify a fallback", w.Devices)
	}
	return fmt.Sprintf("cannot roll back %d devices that ran %q: upload that version, or specify a fallback", w.Devices, w.From)
}

// describeWays tells how far the devices of a halted rollout are on their way back.
func (s *Service) describeWays(ctx context.Context, out *rolloutspec.Rollout) error {
	states := map[string]bool{}
	for i := range out.Back {
		way := &out.Back[i]
		if way.Job == "" {
			states[rolloutspec.Halted], out.Notes = true, append(out.Notes, missingFirmware(way)+"; then roll it back again")
			continue
		}
		job, err := s.Jobs.Get(ctx, way.Job)
		if errors.Is(err, device.ErrNotFound) {
			states[rolloutspec.Halted], out.Notes = true, append(out.Notes, "job "+way.Job+" no longer exists")
			continue
		} else if err != nil {
			return err
		}
		p := &job.Progress
		way.Devices, way.Done, way.Failed = p.Total()-p.Removed, p.Succeeded, p.Total()-p.Open()-p.Succeeded-p.Removed
		switch {
		case p.Open() > 0 || job.Status == jobs.InProgress && !job.StageReleased:
			states[rolloutspec.RollingBack], out.Notes = true, append(out.Notes, job.Holds...)
		case way.Failed > 0:
			states[rolloutspec.Halted] = true
		default:
			states[rolloutspec.RolledBack] = true
		}
	}
	if states[rolloutspec.RolledBack] && !states[rolloutspec.RollingBack] && out.Running > 0 {
		out.Notes = append(out.Notes, fmt.Sprintf("%d devices still report version %s: start a rollout of the old version for them", out.Running, out.Version))
	}
	if states[rolloutspec.RollingBack] {
		out.State = rolloutspec.RollingBack
	} else if slices.Equal(slices.Collect(maps.Keys(states)), []string{rolloutspec.RolledBack}) {
		out.State = rolloutspec.RolledBack
	}
	return nil
}
