package jobs

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/api/v1/jobspec"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/internal/features/jobs/state/catalog"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// What does not go with the state of a job. All are an ErrConflict.
var (
	ErrConflict = errors.New("conflicts with the state of the job")
	ErrExists   = error(&conflict{"another job has this id"})
	ErrEnded    = error(&conflict{"the job has ended"})
)

type conflict struct{ text string }

func (c *conflict) Error() string { return c.text }

// Is makes errors.Is(err, ErrConflict) true.
func (c *conflict) Is(target error) bool { return target == ErrConflict }

// Shards reaches the components of shards. It is implemented by *route.Router.
type Shards interface {
	// Call proposes a request, perhaps several times, until it is applied.
	Call(ctx context.Context, id telemetry.ShardID, request []byte) ([]byte, error)
	// Query and QueryAll give answers that are not stale. QueryAll may answer for more shards than it is asked for; none is all.
	Query(ctx context.Context, id telemetry.ShardID, kind device.Kind, request []byte) ([]byte, error)
	QueryAll(ctx context.Context, kind device.Kind, request []byte, some ...telemetry.ShardID) (map[telemetry.ShardID][]byte, error)
}

// Service is the jobs of the cluster, as one node serves them.
type Service struct {
	// Permit, unless it is nil, can refuse all requests of devices.
	Permit func() error

	// WithheldBefore returns a time in microseconds, or 0. Jobs that were created before it release no devices. It may be nil.
	WithheldBefore func() int64

	// Expand replaces placeholders in a document whenever a device gets it. It may be nil, is set before the service is used, and does
	// not block.
	Expand func(device string, document []byte) []byte

	logger *slog.Logger
	shards Shards
	count  func() uint32 // of shards; 0 before the cluster exists
	now    func() time.Time
	wake   chan struct{}
	sweeps chan struct{} // see sweepsMax
}

// New returns a service, which rolls nothing out before Run and Lead.
func New(logger *slog.Logger, shards Shards, count func() uint32, now func() time.Time) *Service {
	return &Service{logger: logger, shards: shards, count: count, now: now, wake: make(chan struct{}, 1), sweeps: make(chan struct{}, sweepsMax)}
}

func (s *Service) shardOf(id string) (telemetry.ShardID, error) {
	n := s.count()
	if n == 0 {
		return 0, fmt.Errorf("the cluster is not initialised: %w", store.ErrUnavailable)
	}
	return telemetry.ShardOf(id, n), nil
}

const (
	orderedMax = 5000            // see Create
	hurryMax   = 5 * time.Second // of one attempt to take a step for who asks; the leader goes on from there
)

// Create makes a job, or finds it if there is one of the same spec. When it returns, the devices have it whose turn it is: so jobs
// that are created one after another are queued in that order. One for more than orderedMax devices it waits for only some seconds.
func (s *Service) Create(ctx context.Context, spec jobspec.Spec) (jobspec.Job, error) {
	if err := Check(&spec); err != nil {
		return jobspec.Job{}, err
	}
	r, p, err := s.newRecord(&spec)
	if err != nil {
		return jobspec.Job{}, err
	}
	have, err := s.read(ctx, spec.ID)
	if errors.Is(err, device.ErrNotFound) {
		have, err = s.insert(ctx, r, p)
	}
	switch {
	case err != nil:
		return jobspec.Job{}, err
	case have.Sum != r.Sum || have.Stop == jobstate.Delete:
		return jobspec.Job{}, fmt.Errorf("job %s: %w: choose another id, or delete that job", spec.ID, ErrExists)
	}
	for {
		began := time.Now()
		slow := s.hurry(ctx, spec.ID)
		j, err := s.Get(ctx, spec.ID)
		if err == nil && (slow == nil || j.Progress.Total() > orderedMax) {
			return j, nil
		}
		if err != nil || time.Since(began) < hurryMax {
			return jobspec.Job{}, fmt.Errorf("job %s was created and will continue automatically: %w", spec.ID, cmp.Or(err, slow))
		}
	}
}

func (s *Service) newRecord(spec *jobspec.Spec) (*record, *catalog.Put, error) {
	whole, err := marshal(spec)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", device.ErrInvalid, err)
	}
	sum, now := sha256.Sum256(whole), s.now()
	r := &record{state: state{Spec: *spec, Sum: hex.EncodeToString(sum[:16]), Named: len(spec.Targets.IDs), Created: now.UnixMicro()}}
	r.Spec.Document, r.Spec.Targets.IDs = nil, nil
	r.Closed = !nextOpening(&spec.Schedule, now).Equal(now)
	if r.Spec.Targets.Empty() {
		for _, id := range spec.Targets.IDs {
			shard, err := s.shardOf(id)
			if err != nil {
				return nil, nil, err
			}
			if at, ok := slices.BinarySearch(r.Shards, shard); !ok {
				r.Shards = slices.Insert(r.Shards, at, shard)
			}
		}
	}
	p := new(catalog.Put)
	p.Bulk, err = marshal(bulk{spec.Targets.IDs, spec.Document})
	return r, p, err
}

// insert checks what depends on the time and on other jobs, and returns the record that has the id afterwards.
func (s *Service) insert(ctx context.Context, r *record, p *catalog.Put) (*record, error) {
	var wrong Problems
	schedule := &r.Spec.Schedule
	first := nextOpening(schedule, s.now())
	wrong.Unless(!first.IsZero(), "none of the job's windows will ever open")
	wrong.Unless(schedule.End.IsZero() || first.Before(schedule.End), "the job ends at %s, before any device could receive it", stamp(schedule.End))
	if after := r.Spec.After; after != nil {
		other, err := s.read(ctx, after.Job)
		if err != nil && !errors.Is(err, device.ErrNotFound) {
			return nil, err
		}
		if wrong.Unless(err == nil, "source job %.80s not found", after.Job); err == nil {
			r.Shards = other.Shards
		}
	}
	if err := wrong.Err(); err != nil {
		return nil, err
	}
	out, err := s.writeNew(ctx, r, p)
	if err != nil {
		return nil, err
	}
	if out.NoMemory {
		return nil, errNoMemory
	}
	if out.Full {
		return nil, &conflict{fmt.Sprintf("the cluster's limit of %d jobs or %d MiB has been reached: delete finished jobs", catalog.RecordsMax, catalog.BytesMax>>20)}
	}
	return recordOf(&out.Record)
}

// hurry takes the next step of a job here and now, which the leader would take a moment later.
func (s *Service) hurry(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, hurryMax)
	defer cancel()
	for {
		r, err := s.read(ctx, id)
		if err != nil {
			return err
		}
		tallies, err := s.tallies(ctx, r)
		if err != nil {
			return err
		}
		if done, err := s.step(ctx, r, tallies[r.number]); done || err != nil {
			return err
		}
	}
}

// change edits the record of a job, and returns when its shards follow. edit may be called several times.
func (s *Service) change(ctx context.Context, id string, edit func(*record) error) error {
	for {
		r, err := s.read(ctx, id)
		if err != nil {
			return err
		}
		was := r.status(s.now())
		if err := edit(r); err != nil {
			return fmt.Errorf("job %s: %w", id, err)
		}
		if len(r.Reason) > jobspec.TextBytesMax {
			return fmt.Errorf("the reason is %d bytes, the limit is %d: %w", len(r.Reason), jobspec.TextBytesMax, device.ErrInvalid)
		}
		done, err := s.replace(ctx, r, was)
		if err != nil {
			return err
		}
		if !done {
			continue
		}
		if err := s.tell(ctx, r, tallies{}); err != nil {
			return fmt.Errorf("the change to job %s is committed and will reach the remaining devices automatically: %w", id, err)
		}
		_ = s.hurry(ctx, id) // what was asked for is done; what follows from it, the leader does as well
		return nil
	}
}

// running is nil if a job can be paused, resumed or sped up.
func (r *record) running() error {
	if r.Ended != 0 || r.Stop >= jobstate.CancelQueued {
		return ErrEnded
	}
	return nil
}

// Pause stops a rollout, and hides from devices what is queued. What is in progress goes on.
func (s *Service) Pause(ctx context.Context, id, reason string) error {
	return s.change(ctx, id, func(r *record) error {
		r.Paused, r.Reason = true, reason
		return r.running()
	})
}

// Resume ends a pause.
func (s *Service) Resume(ctx context.Context, id string) error {
	return s.change(ctx, id, func(r *record) error {
		if r.withheld && !r.Paused && r.running() == nil {
			return &conflict{"it is on hold after a restore or rollback: see sluice cluster resume"}
		}
		if r.Paused {
			r.Resumed = s.now().UnixMicro()
		}
		r.Paused, r.Reason = false, ""
		return r.running()
	})
}

// Advance lets a rollout go on to a stage, counted from 0; behind the last one are all devices. It never goes back.
func (s *Service) Advance(ctx context.Context, id string, to int) error {
	return s.change(ctx, id, func(r *record) error {
		if to < 0 || to > len(r.Spec.Stages) {
			return fmt.Errorf("the job has %d stages before full rollout, so stage %d does not exist: %w", len(r.Spec.Stages), to, device.ErrInvalid)
		}
		r.Stage = max(r.Stage, to)
		return r.running()
	})
}

// SetRate replaces the rate of a rollout.
func (s *Service) SetRate(ctx context.Context, id string, rate jobspec.Rate) error {
	var p Problems
	if checkRate(&rate, &p); len(p) > 0 {
		return p.Err()
	}
	return s.change(ctx, id, func(r *record) error {
		r.Spec.Rate = rate
		return r.running()
	})
}

// Cancel ends the executions that have not begun, and with force those in progress too.
func (s *Service) Cancel(ctx context.Context, id, reason string, force bool) error {
	return s.change(ctx, id, func(r *record) error {
		if r.Stop < jobstate.CancelQueued {
			if r.Ended != 0 {
				return ErrEnded
			}
			r.Stop, r.Reason = jobstate.CancelQueued, reason
		}
		if force {
			r.Stop = max(r.Stop, jobstate.CancelAll)
		}
		return nil
	})
}

// Delete removes a job with its executions; one that has not ended only with force.
func (s *Service) Delete(ctx context.Context, id string, force bool) error {
	return s.change(ctx, id, func(r *record) error {
		if r.Ended == 0 && r.Stop != jobstate.Delete && !force {
			return &conflict{"the job or some of its executions are still running: cancel it and wait, or delete it with force"}
		}
		r.Stop = jobstate.Delete
		return nil
	})
}

// CancelExecution ends the execution on one device; one in progress only with force.
func (s *Service) CancelExecution(ctx context.Context, id, device string, force bool) error {
	shard, err := s.shardOf(device)
	if err != nil {
		return err
	}
	c := jobstate.Cancellation{Job: id, Device: device, Force: force}
	e, err := decode[jobstate.Execution](s.shards.Call(ctx, shard, c.Request()))
	switch {
	case err != nil:
		return err
	case e.Status == jobstate.Canceled:
		_ = s.hurry(ctx, id) // it may have been the last one; the leader sees that as well
		return nil
	case e.Status.Ended():
		return &conflict{fmt.Sprintf("job %s is already %s on %s", id, e.Status, device)}
	}
	return &conflict{fmt.Sprintf("job %s is %s on %s: cancel it with force", id, e.Status, device)}
}

func stamp(t time.Time) string { return t.Format(time.RFC3339) }
