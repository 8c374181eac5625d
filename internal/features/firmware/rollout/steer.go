package rollout

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/features/audit"
	"github.com/sluice-iot/sluice/internal/features/firmware/state/cohort"
	"github.com/sluice-iot/sluice/internal/features/firmware/state/watch"
	"github.com/sluice-iot/sluice/internal/features/jobs"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/shard/device"
)

const (
	// A rollout is looked at ten times in a watch, within these bounds; and so seldom that looking takes a fifth of the time.
	lookMin, lookMax = 250 * time.Millisecond, 5 * time.Second
	lookRest         = 4
	lookHalted       = time.Minute
	stepMax          = time.Minute
	// startMax is how long a record may be without its job.
	startMax = 2 * time.Minute
	// backRetries are for a device that fails to go back: its firmware is known to be bad.
	backRetries = 2
)

// lookout is what the deciding node remembers of a rollout. Its successor does without.
type lookout struct {
	since   time.Time // all shards have answered since then; zero: they do not
	last    time.Time // when they did last
	failing time.Time // since when steps fail, with trouble
	trouble string
}

// Run decides on the rollouts whenever this node leads, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	for {
		var due <-chan time.Time
		if pause := s.round(ctx); pause > 0 {
			due = time.After(pause)
		}
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		case <-due:
		}
	}
}

// round takes a step for each rollout that needs one, and returns when the next is due; 0 for never.
func (s *Service) round(ctx context.Context) (pause time.Duration) {
	var all sync.WaitGroup
	began, next := time.Now(), map[string]*lookout{}
	_, leads := s.Leader()
	for _, r := range s.known() {
		if r.Settled {
			continue
		}
		every := min(max(time.Duration(r.WatchSeconds)*time.Second/10, lookMin), lookMax)
		if r.State == rolloutspec.Halted {
			every = lookHalted
		}
		if pause = min(cmp.Or(pause, every), every); !leads {
			continue
		}
		l := new(lookout)
		if old := s.lookout[r.ID]; old != nil { // only this goroutine writes there
			*l = *old
		}
		next[r.ID] = l
		all.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, stepMax)
			defer cancel()
			if err := s.step(ctx, r, l); err == nil || errors.Is(err, errOvertaken) {
				l.failing = time.Time{}
			} else {
				l.since, l.failing, l.trouble = time.Time{}, cmp.Or(l.failing, began), err.Error()
			}
		})
	}
	all.Wait()
	s.mu.Lock()
	s.lookout = next
	s.mu.Unlock()
	if pause == 0 {
		return 0
	}
	return max(pause, min(lookRest*time.Since(began), 4*lookMax))
}

func (s *Service) step(ctx context.Context, r *rolloutspec.Record, l *lookout) error {
	at := s.now()
	if s.WithheldBefore != nil && r.State == rolloutspec.Running && r.Created.UnixMicro() < s.WithheldBefore() {
		l.since = time.Time{} // a halt would send devices back to earlier firmware
		return nil
	}
	if r.State == rolloutspec.Halted {
		return s.settle(ctx, r, at)
	} else if r.State != rolloutspec.Running {
		return s.carryOut(ctx, r)
	}
	job, err := s.Jobs.Get(ctx, r.ID)
	switch {
	case errors.Is(err, device.ErrNotFound) && at.Sub(r.Created) < startMax:
		return nil
	case errors.Is(err, device.ErrNotFound):
		return s.conclude(ctx, r, "cancel-rollout", func(r *rolloutspec.Record) {
			endRollout(r, rolloutspec.Canceled, "its job was never created or has been deleted: start the rollout again", nil, at)
		})
	case err != nil:
		return err
	case job.Status == jobs.Canceled || job.Status == jobs.Deleting:
		return s.conclude(ctx, r, "cancel-rollout", func(r *rolloutspec.Record) { endRollout(r, rolloutspec.Canceled, "its job was canceled", nil, at) })
	case job.Stage > r.Stage && r.Stage < len(r.Stages)-1: // an operator has advanced the job itself
		return s.conclude(ctx, r, "advance-rollout", func(r *rolloutspec.Record) { r.Stage++ })
	case job.Stage < r.Stage && job.Status != jobs.Completed:
		return s.carryOut(ctx, r)
	}
	report, err := s.ask(ctx, r, nil, at)
	if err != nil {
		return err
	}
	if report.Unwatched {
		return s.tell(ctx, watch.Begin(r.ID, r.Ignore))
	}
	if l.since.IsZero() || at.Sub(l.last) > stepMax { // or this process has stood still
		l.since = at
	}
	l.last, l.trouble = at, ""
	switch v := s.judge(r, &job, report); {
	case v.Outcome == cohort.Halt && v.Silence && at.Sub(l.since) < time.Duration(r.SilenceSeconds)*time.Second:
		// Devices that could not reach the cluster get as much time as for a restart.
	case v.Outcome == cohort.Halt:
		return s.conclude(ctx, r, "halt-rollout", func(r *rolloutspec.Record) { endRollout(r, rolloutspec.Halting, v.Reason, report, at) })
	case v.Outcome == cohort.Doubt:
		l.trouble = v.Reason
	case v.Outcome == cohort.Pass && !r.WaitsForOperator():
		return s.conclude(ctx, r, "advance-rollout", func(r *rolloutspec.Record) { passStage(r, report, at) })
	}
	return nil
}

// judge says what a running rollout should do.
func (s *Service) judge(r *rolloutspec.Record, job *jobspec.Job, report *watch.Report) cohort.Verdict {
	if a := s.Library.Known(r.Name()); a != nil && a.Trusted() != nil {
		return cohort.Verdict{Outcome: cohort.Halt, Reason: "the key that signed the firmware is no longer trusted"}
	}
	rules := cohortRules(&r.Plan, r.StageBegan)
	switch v := cohort.Judge(&report.Census, &rules); {
	case v.Outcome == cohort.Halt:
		return v
	case job.Status == jobs.Paused:
		return cohort.Verdict{Outcome: cohort.Wait, Reason: "until it is resumed"}
	case v.Outcome == cohort.Pass && job.Status != jobs.Completed && (!job.StageReleased || job.Stage < r.Stage):
		return cohort.Verdict{Outcome: cohort.Wait, Reason: "not all devices in the stage have been notified yet"}
	default:
		return v
	}
}

// conclude commits a decision of this node, says so, and acts on it.
func (s *Service) conclude(ctx context.Context, judged *rolloutspec.Record, action string, edit func(*rolloutspec.Record)) error {
	r, err := s.decide(ctx, judged, edit)
	if err != nil {
		return err
	}
	s.logger.Info("rollout state changed", "rollout", r.ID, "state", r.State, "stage", r.Stage+1, "reason", r.Reason)
	s.Audit(audit.Act{Who: auth.Principal{Name: "rollout"}, Action: action, Target: r.ID, Details: map[string]string{
		"state": r.State, "stage": strconv.Itoa(r.Stage + 1), "reason": r.Reason,
	}}, nil)
	return s.carryOut(ctx, r)
}

// done takes for success that a job is past what is asked of it.
func done(err error) error {
	if errors.Is(err, jobs.ErrEnded) || errors.Is(err, device.ErrNotFound) {
		return nil
	}
	return err
}

// carryOut makes jobs and shards follow a record. It may be repeated, by several nodes at once.
func (s *Service) carryOut(ctx context.Context, r *rolloutspec.Record) (err error) {
	switch r.State {
	case rolloutspec.Running:
		return done(s.Jobs.Advance(ctx, r.ID, r.Stage))
	case rolloutspec.Canceled:
		err = done(s.Jobs.Cancel(ctx, r.ID, "its rollout was canceled", false))
	case rolloutspec.Halting:
		err = s.takeBack(ctx, r)
	}
	if err == nil {
		err = s.tell(ctx, watch.End(r.ID))
	}
	if err != nil {
		return err
	}
	_, err = s.decide(ctx, r, func(r *rolloutspec.Record) {
		if r.Settled = r.State != rolloutspec.Halting; r.State == rolloutspec.Halting {
			r.State = rolloutspec.Halted
		}
	})
	if errors.Is(err, errOvertaken) {
		return nil // by another node that has done the same, or does what follows
	}
	return err
}

// takeBack stops the job of a rollout, and makes one for each version that its devices ran before.
func (s *Service) takeBack(ctx context.Context, r *rolloutspec.Record) error {
	if err := done(s.Jobs.Cancel(ctx, r.ID, "its rollout was halted", true)); err != nil || r.NoBack {
		return err
	}
	report, err := s.ask(ctx, r, nil, s.now())
	if err != nil {
		return err
	}
	// The record comes first: it tells clients of hawkBit what these jobs are, and a successor makes the same ones.
	if r, err = s.decide(ctx, r, func(r *rolloutspec.Record) { s.findWays(r, report.Touched) }); errors.Is(err, errOvertaken) {
		return nil
	} else if err != nil {
		return err
	}
	for _, way := range r.Back {
		a := s.Library.Known(r.Model + "/" + way.To)
		if a == nil {
			continue
		}
		spec := jobSpec(&r.Plan, way.Job, fmt.Sprintf("rollback from firmware %s to %s", r.Name(), way.To), a)
		// A device may install without a word, and show it only after the halt.
		spec.After = &jobspec.After{Job: r.ID, Before: &way.From}
		spec.Continuous = true
		spec.Retries.All = backRetries
		if _, err := s.Jobs.Create(ctx, spec); err != nil && !errors.Is(err, jobs.ErrExists) {
			return fmt.Errorf("create rollback job for %s: %w", way.To, err)
		}
	}
	return nil
}

// settle ends the jobs that lead back, once nobody is on the way and nobody can still be installing the bad version.
func (s *Service) settle(ctx context.Context, r *rolloutspec.Record, at time.Time) error {
	for _, way := range r.Back {
		if way.Job == "" {
			continue
		} else if at.Sub(r.Ended) < time.Duration(r.TimeoutSeconds)*time.Second {
			return nil
		}
		if job, err := s.Jobs.Get(ctx, way.Job); done(err) != nil || job.Progress.Open() > 0 {
			return done(err)
		}
	}
	if err := s.closeWays(ctx, r, "no device rollbacks are pending"); err != nil {
		return err
	}
	_, err := s.decide(ctx, r, func(r *rolloutspec.Record) { r.Settled = true })
	return err
}

func (s *Service) closeWays(ctx context.Context, r *rolloutspec.Record, reason string) error {
	for _, way := range r.Back {
		if way.Job == "" {
			continue
		}
		if err := done(s.Jobs.Cancel(ctx, way.Job, reason, false)); err != nil {
			return err
		}
	}
	return nil
}

// findWays chooses, for each version that has no way back yet, its own artefact or else the fallback.
func (s *Service) findWays(r *rolloutspec.Record, touched map[string]int) {
	r.Back = slices.DeleteFunc(r.Back, func(w rolloutspec.Way) bool { return w.Job == "" })
	for _, from := range slices.Sorted(maps.Keys(touched)) {
		if slices.ContainsFunc(r.Back, func(w rolloutspec.Way) bool { return w.From == from }) {
			continue
		}
		way := rolloutspec.Way{From: from, Devices: touched[from]}
		for _, to := range []string{from, r.Fallback} {
			if a := s.Library.Known(r.Model + "/" + to); a != nil && a.Trusted() == nil && from != watch.Others {
				sum := sha256.Sum256([]byte(r.Created.String() + from))
				way.To, way.Job = to, fmt.Sprintf("%s-back-%x", r.ID, sum[:4])
				break
			}
		}
		if way.Job != "" || way.Devices > 0 {
			r.Back = append(r.Back, way)
		}
	}
	slices.SortFunc(r.Back, func(a, b rolloutspec.Way) int { return cmp.Compare(a.From, b.From) })
}

const (
	// troubleAfter is how long steps may fail before that is news: longer than an election.
	troubleAfter = 30 * time.Second
	// haltedFor is how long a halt is among the alarms, unless the rollout is deleted.
	haltedFor = 24 * time.Hour
)

// Troubles are for the operator. All nodes tell of a halt in the same words.
func (s *Service) Troubles(at time.Time) []string { return alarm.Texts(s.AlarmDetails(at)) }

// AlarmDetails is Troubles with codes and subjects.
func (s *Service) AlarmDetails(at time.Time) (out []alarm.Alarm) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.known() {
		switch l := s.lookout[r.ID]; {
		case l != nil && !l.failing.IsZero():
			if at.Sub(l.failing) > troubleAfter {
				out = append(out, alarm.Newf(alarm.RolloutStalled, "rollout/"+r.ID,
					"cannot monitor or advance rollout %s: %s", r.ID, l.trouble))
			}
		case l != nil && l.trouble != "" && r.State == rolloutspec.Running:
			out = append(out, alarm.Newf(alarm.RolloutStalled, "rollout/"+r.ID,
				"rollout %[1]s is held: %s: continue with sluice firmware rollout advance %[1]s, or revert with rollback", r.ID, l.trouble))
		case (r.State == rolloutspec.Halted || r.State == rolloutspec.Halting) && at.Sub(r.Ended) < haltedFor:
			out = append(out, alarm.Newf(alarm.RolloutHalted, "rollout/"+r.ID,
				"rollout %[1]s was halted: %s: see sluice firmware rollout show %[1]s", r.ID, r.Reason))
		}
	}
	return out
}
