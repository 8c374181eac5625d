package rollout

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/internal/features/audit"
	"github.com/sluice-iot/sluice/internal/features/firmware"
	"github.com/sluice-iot/sluice/internal/features/firmware/state/watch"
	"github.com/sluice-iot/sluice/internal/features/jobs"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/targets"
	"github.com/sluice-iot/sluice/telemetry"
)

// Jobs are those of the cluster. They are implemented by *jobs.Service; every call may be repeated.
type Jobs interface {
	Create(ctx context.Context, spec jobspec.Spec) (jobspec.Job, error)
	Get(ctx context.Context, id string) (jobspec.Job, error)
	Advance(ctx context.Context, id string, to int) error
	Pause(ctx context.Context, id, reason string) error
	Resume(ctx context.Context, id string) error
	Cancel(ctx context.Context, id, reason string, force bool) error
	Delete(ctx context.Context, id string, force bool) error
}

// Shards reaches their components. It is implemented by *route.Router.
type Shards interface {
	Call(ctx context.Context, id telemetry.ShardID, request []byte) ([]byte, error)
	Query(ctx context.Context, id telemetry.ShardID, kind device.Kind, request []byte) ([]byte, error)
}

// Deps are what a Service works with.
type Deps struct {
	Documents firmware.Documents
	Library   *firmware.Library
	Jobs      Jobs
	Shards    Shards
	Count     func() uint32                   // of shards
	Leader    func() (name string, self bool) // the node that decides; "" while there is none
	Now       func() time.Time                // by the clock that stamps telemetry
	Audit     func(audit.Act, error)          // records what is decided without an operator

	// WithheldBefore returns a time in microseconds, or 0. Rollouts that were created before it are not judged. It may be nil.
	WithheldBefore func() int64
}

// Service is the rollouts of the cluster, as one node serves them.
type Service struct {
	Deps
	logger  *slog.Logger
	inForce atomic.Pointer[[]*rolloutspec.Record]
	wake    chan struct{}

	mu      sync.Mutex
	lookout map[string]*lookout // by id, of those that this node decides on
}

// New returns a service that decides nothing before Run.
func New(logger *slog.Logger, deps Deps) *Service {
	s := &Service{Deps: deps, logger: logger, wake: make(chan struct{}, 1), lookout: map[string]*lookout{}}
	s.inForce.Store(new([]*rolloutspec.Record))
	return s
}

func (s *Service) now() time.Time { return s.Now().UTC().Truncate(time.Microsecond) }

// Start begins a rollout, and returns when its first devices have the job.
func (s *Service) Start(ctx context.Context, q rolloutspec.Request) (rolloutspec.Rollout, error) {
	if err := completePlan(&q.Plan); err != nil {
		return rolloutspec.Rollout{}, err
	}
	a, err := s.usable(ctx, q.Name())
	if err == nil && q.Fallback != "" {
		_, err = s.usable(ctx, q.Model+"/"+q.Fallback)
	}
	if err != nil {
		return rolloutspec.Rollout{}, err
	}
	r := &rolloutspec.Record{Plan: q.Plan, State: rolloutspec.Running, Created: s.now()}
	if r.StageBegan, r.Targets = r.Created, fmt.Sprintf("%.500s", q.Targets.String()); q.Targets.Empty() {
		r.Targets = "all devices of the model"
		model := strconv.Quote(q.Model)
		q.Targets.Where = fmt.Sprintf("attributes.model = %[1]s or fleet.thing_type = %[1]s and not exists attributes.model", model)
	}
	if err := s.survey(ctx, r, &q.Targets); err != nil {
		return rolloutspec.Rollout{}, err
	}
	if earlier, err := s.interrupted(ctx, r); err != nil {
		return rolloutspec.Rollout{}, err
	} else if earlier != nil {
		r = earlier
	} else if err := s.admit(ctx, r, q.Beside); err != nil {
		return rolloutspec.Rollout{}, err
	}
	spec := jobSpec(&r.Plan, r.ID, "firmware "+r.Name(), a)
	spec.Targets, spec.Rate.PerMinute = q.Targets, q.PerMinute
	spec.Stages, _ = jobStages(&r.Plan) // they were checked
	if err := jobs.Check(&spec); err != nil {
		return rolloutspec.Rollout{}, err
	}
	err = s.Documents.Change(ctx, rolloutspec.Kind, r.ID, func(old string) (string, error) {
		text, err := json.Marshal(r)
		if old != "" && old != string(text) {
			return "", conflict("rollout %s already exists", r.ID)
		}
		return string(text), err
	})
	if err != nil {
		return rolloutspec.Rollout{}, err
	}
	// If this node ends before the job is made, the leader cancels the record.
	if err = s.tell(ctx, watch.Begin(r.ID, r.Ignore)); err == nil {
		_, err = s.Jobs.Create(ctx, spec)
	}
	if errors.Is(err, device.ErrInvalid) || errors.Is(err, jobs.ErrConflict) {
		return rolloutspec.Rollout{}, errors.Join(err, s.forget(ctx, r.ID))
	} else if err != nil {
		return rolloutspec.Rollout{}, fmt.Errorf("rollout %s may have started; repeat the request, and check with sluice firmware rollout show: %w", r.ID, err)
	}
	return s.Get(ctx, r.ID)
}

// interrupted returns the record that the same request has left without a job, as a failover or a resize can. It ignores one
// that the leader is about to cancel.
func (s *Service) interrupted(ctx context.Context, r *rolloutspec.Record) (*rolloutspec.Record, error) {
	for _, old := range s.records(ctx) {
		plan := r.Plan
		plan.ID = cmp.Or(plan.ID, old.ID)
		if old.State != rolloutspec.Running || r.Created.Sub(old.Created) > startMax/2 || old.Targets != r.Targets || !reflect.DeepEqual(old.Plan, plan) {
			continue
		}
		if _, err := s.Jobs.Get(ctx, old.ID); errors.Is(err, device.ErrNotFound) {
			return old, nil
		} else if err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func (s *Service) usable(ctx context.Context, name string) (*manifest.Artefact, error) {
	a, err := s.Library.Find(ctx, name)
	if err != nil {
		return nil, err
	}
	return a, a.Trusted()
}

// survey looks at the targets of a new rollout.
func (s *Service) survey(ctx context.Context, r *rolloutspec.Record, set *targetspec.Set) error {
	if err := targets.Check(set); err != nil {
		return err
	}
	found, err := s.ask(ctx, r, set, r.Created)
	switch {
	case err != nil:
		return err
	case found.Devices == 0:
		return conflict("no devices match the targets (%s): check their attributes with sluice device list, or select them with --device", r.Targets)
	case found.Foreign > 0:
		return conflict("%d of the %d targets are not model %q (%s): restrict the targets with attributes.model = %[3]q", found.Foreign, found.Devices, r.Model, found.Example)
	case found.Running == found.Devices:
		return conflict("all %d targets already report %s = %q", found.Devices, r.Attribute, r.Version)
	}
	r.From = found.From
	return nil
}

// admit gives a new rollout its id, and makes room for it.
func (s *Service) admit(ctx context.Context, r *rolloutspec.Record, beside bool) (err error) {
	records, running := s.records(ctx), 0
	taken := func(id string) bool {
		if slices.ContainsFunc(records, func(o *rolloutspec.Record) bool { return o.ID == id }) {
			return true
		}
		if _, err = s.Jobs.Get(ctx, id); errors.Is(err, device.ErrNotFound) {
			err = nil
			return false
		}
		return err == nil
	}
	if r.ID == "" {
		r.ID = newID(&r.Plan, taken)
	} else if taken(r.ID) {
		return conflict("a rollout or job %s already exists: choose another id", r.ID)
	}
	if err != nil {
		return err
	}
	var oldest *rolloutspec.Record
	for _, o := range records {
		if !o.Active() {
			oldest = o
		} else if running++; o.Model == r.Model && !beside {
			return conflict("rollout %s for the same model is in progress: cancel it or roll it back, or pass --beside if this one targets other devices", o.ID)
		}
	}
	if running >= runningMax {
		return conflict("limit of %d concurrent rollouts reached: cancel one, or wait", running)
	}
	for _, o := range records {
		if o.State == rolloutspec.Halted && o.Name() == r.Name() { // its way back would take in the devices of this one
			if err := s.closeWays(ctx, o, "the version is being rolled out again"); err != nil {
				return err
			}
		}
	}
	if len(records) >= rolloutspec.RecordsMax {
		return s.Delete(ctx, oldest.ID)
	}
	return nil
}

// running returns the record of a rollout that is.
func (s *Service) running(ctx context.Context, id string) (*rolloutspec.Record, error) {
	r, err := s.record(ctx, id)
	if err == nil && r.State != rolloutspec.Running {
		err = conflict("rollout %s is %s", id, r.State)
	}
	return r, err
}

// Pause gives the firmware to no further device. Those that have it are still watched.
func (s *Service) Pause(ctx context.Context, id string) error {
	if _, err := s.running(ctx, id); err != nil {
		return err
	}
	return s.Jobs.Pause(ctx, id, "its rollout is paused")
}

// Resume ends a pause.
func (s *Service) Resume(ctx context.Context, id string) error {
	if _, err := s.running(ctx, id); err != nil {
		return err
	}
	return s.Jobs.Resume(ctx, id)
}

// Advance ends the present stage on the word of an operator.
func (s *Service) Advance(ctx context.Context, id string) error {
	return s.order(ctx, id, func(r *rolloutspec.Record, report *watch.Report) { passStage(r, report, s.now()) })
}

// Cancel gives the firmware to no further device, for good. Those that have it keep it.
func (s *Service) Cancel(ctx context.Context, id string) error {
	return s.order(ctx, id, func(r *rolloutspec.Record, report *watch.Report) {
		endRollout(r, rolloutspec.Canceled, "canceled by an operator", report, s.now())
	})
}

func (s *Service) order(ctx context.Context, id string, edit func(*rolloutspec.Record, *watch.Report)) error {
	r, err := s.running(ctx, id)
	if err != nil {
		return err
	}
	report := s.lastLook(ctx, r)
	if r, err = s.decide(ctx, r, func(r *rolloutspec.Record) { edit(r, report) }); err != nil {
		return err
	}
	return s.carryOut(ctx, r)
}

// lastLookMax is how long the order of an operator waits for a census, which is only for the record.
const lastLookMax = 2 * time.Second

func (s *Service) lastLook(ctx context.Context, r *rolloutspec.Record) *watch.Report {
	if r.State != rolloutspec.Running {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lastLookMax)
	defer cancel()
	report, _ := s.ask(ctx, r, nil, s.now())
	return report
}

// RollBack halts a rollout, also one that has ended, and takes its devices back. Again, it reaches those for which there
// was no firmware before. fallback may be "".
func (s *Service) RollBack(ctx context.Context, id, fallback string) error {
	r, err := s.record(ctx, id)
	if err != nil {
		return err
	}
	if fallback == r.Version {
		return invalid("the fallback is the version being rolled back: specify an earlier one")
	} else if fallback != "" {
		if _, err := s.usable(ctx, r.Model+"/"+fallback); err != nil {
			return err
		}
	}
	for _, later := range s.records(ctx) {
		if later.Model == r.Model && later.Created.After(cmp.Or(r.Ended, s.now())) && later.State != rolloutspec.Halted {
			return conflict("a later rollout %s targets the same model, and its devices would also be rolled back: roll it back first, or start a rollout of the old version", later.ID)
		}
	}
	report := s.lastLook(ctx, r)
	r, err = s.change(ctx, id, func(r *rolloutspec.Record) error {
		if r.State != rolloutspec.Halted && r.State != rolloutspec.Halting {
			r.Reason = "rolled back by an operator"
		}
		endRollout(r, rolloutspec.Halting, r.Reason, report, s.now())
		r.NoBack, r.Fallback = false, cmp.Or(fallback, r.Fallback)
		return nil
	})
	if err != nil {
		return err
	}
	return s.carryOut(ctx, r)
}

// Delete removes a rollout that has ended, with its jobs.
func (s *Service) Delete(ctx context.Context, id string) error {
	r, err := s.record(ctx, id)
	if err != nil {
		return err
	}
	if r.Active() {
		return conflict("rollout %s is %s: cancel it or roll it back first", id, r.State)
	}
	for _, way := range append(r.Back, rolloutspec.Way{Job: id}) {
		if way.Job == "" {
			continue
		}
		if err := s.Jobs.Delete(ctx, way.Job, true); err != nil && !errors.Is(err, device.ErrNotFound) {
			return err
		}
	}
	return s.forget(ctx, id)
}

func (s *Service) forget(ctx context.Context, id string) error {
	if err := s.tell(ctx, watch.End(id)); err != nil {
		return err
	}
	return s.Documents.Change(ctx, rolloutspec.Kind, id, func(string) (string, error) { return "", nil })
}

// Needed says which rollout needs an artefact, "" for none.
func (s *Service) Needed(ctx context.Context, name string) string {
	open := func(job string) bool {
		j, err := s.Jobs.Get(ctx, job)
		return err == nil && j.Progress.Open() > 0 || err != nil && !errors.Is(err, device.ErrNotFound)
	}
	for _, r := range s.records(ctx) {
		if r.Name() == name && (r.Active() || open(r.ID)) {
			return fmt.Sprintf("rollout %s, which has pending devices: cancel or delete it first", r.ID)
		}
		back := r.Active() && name == r.Model+"/"+r.Fallback
		for version := range r.From {
			back = back || r.Active() && name == r.Model+"/"+version
		}
		for _, way := range r.Back {
			back = back || name == r.Model+"/"+way.To && open(way.Job)
		}
		if back {
			return fmt.Sprintf("rollout %s as a rollback version: wait for it to finish, or delete it first", r.ID)
		}
	}
	return ""
}
