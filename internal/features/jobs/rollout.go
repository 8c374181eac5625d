package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/internal/features/jobs/state/catalog"
	"github.com/sluice-iot/sluice/internal/lib/slowlock"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// roundMax is how long one job may keep the others waiting.
	roundMax = 10 * time.Second
	// restFactor is how many times longer than a look at all jobs takes the leader leaves them alone, unless a rate is being kept:
	// thousands of jobs that wait for their devices, or a continuous one for a million, cost a twentieth of a core.
	restFactor = 20
	restMax    = 10 * time.Second
	// burst is for how long a rate that was not used is saved up. It covers the time between two rounds.
	burst = time.Second
	// sweepsMax shards at a time work through what takes more than one entry. All at once would leave a small node no time for
	// telemetry, nor for its peers.
	sweepsMax = 2
)

// Lead is called several times a second for each shard that this node leads, with a way to ask its catalog. It does not block.
func (s *Service) Lead(shard telemetry.ShardID, ask func(question []byte) ([]byte, error)) {
	if n := s.count(); n == 0 || shard != telemetry.ShardOf(catalog.Home, n) {
		return
	}
	if awake, err := ask(catalog.WakeQuestion(s.now().UnixMicro())); err == nil && len(awake) == 1 && awake[0] == 1 {
		select {
		case s.wake <- struct{}{}:
		default: // it is woken already
		}
	}
}

// Run rolls jobs out whenever Lead asks for it, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var rounds, reviews pace
	var trouble string
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		}
		if !rounds.due() {
			continue
		}
		err := s.round(ctx, &rounds, &reviews)
		if text := fmt.Sprint(err); text != trouble && ctx.Err() == nil {
			if trouble = text; err != nil {
				s.logger.Warn("cannot advance jobs", "err", err)
			}
		}
	}
}

// pace keeps the share of time small that something takes.
type pace struct{ again time.Time }

func (p *pace) due() bool { return !time.Now().Before(p.again) }

func (p *pace) rest(began time.Time) {
	p.again = time.Now().Add(min(restFactor*time.Since(began), restMax))
}

// round takes a step with every job that needs attention, the oldest first: that is their order in the queues of devices.
func (s *Service) round(ctx context.Context, rounds, reviews *pace) error {
	look, cancel := context.WithTimeout(ctx, roundMax)
	defer cancel()
	var errs []error
	began := time.Now()
	records, err := s.records(look, &catalog.Selection{Awake: s.now().UnixMicro()})
	if err != nil {
		return err
	}
	all, err := s.tallies(look, records...)
	if err != nil {
		return err
	}
	rounds.rest(began)
	for _, r := range records {
		through := r.Through
		step, cancel := context.WithTimeout(ctx, roundMax)
		// A large job that has used its time goes on in the next round.
		if _, err := s.step(step, r, all[r.number]); err != nil && (step.Err() == nil || errors.Is(err, store.ErrUnavailable)) {
			errs = append(errs, fmt.Errorf("job %s: %w", r.Spec.ID, err))
		}
		cancel()
		if r.Through != through {
			*rounds = pace{}
		}
	}
	if reviews.due() {
		errs = append(errs, s.review(ctx, records, reviews))
	}
	return errors.Join(errs...)
}

// tallies are those of one job.
type tallies map[telemetry.ShardID]jobstate.Tally

// sum adds them up. Resolved is true if all of so many shards are.
func (ts tallies) sum(shards int) (sum jobstate.Tally) {
	for _, t := range ts {
		sum.Counts.Add(&t.Counts)
		sum.Released, sum.Free, sum.Full = sum.Released+t.Released, sum.Free+t.Free, sum.Full || t.Full
		if t.Resolved {
			shards--
		}
	}
	sum.Resolved = shards <= 0
	return sum
}

// shardsOf lists the shards that some of the jobs concern.
func (s *Service) shardsOf(records ...*record) (out []telemetry.ShardID) {
	wanted := make([]bool, s.count())
	for _, r := range records {
		for id := range wanted {
			wanted[id] = wanted[id] || len(r.Shards) == 0 || slices.Contains(r.Shards, telemetry.ShardID(id))
		}
	}
	for id, ok := range wanted {
		if ok {
			out = append(out, telemetry.ShardID(id))
		}
	}
	return out
}

// askAll puts a question about jobs to their shards, each of which answers with a list.
func askAll[T any](ctx context.Context, s *Service, question []byte, records ...*record) (map[telemetry.ShardID][]T, error) {
	shards := s.shardsOf(records...)
	responses := map[telemetry.ShardID][]byte{}
	var err error
	switch len(shards) {
	case 0:
	case 1:
		responses[shards[0]], err = s.shards.Query(ctx, shards[0], jobstate.Kind, question)
	default:
		responses, err = s.shards.QueryAll(ctx, jobstate.Kind, question, shards...)
	}
	out := map[telemetry.ShardID][]T{}
	for i := 0; i < len(shards) && err == nil; i++ {
		out[shards[i]], err = decode[[]T](responses[shards[i]], nil)
	}
	return out, err
}

// tallies asks how far jobs are. The answer is by their numbers.
func (s *Service) tallies(ctx context.Context, records ...*record) (map[uint64]tallies, error) {
	out, numbers := map[uint64]tallies{}, make([]uint64, len(records))
	for i, r := range records {
		out[r.number], numbers[i] = tallies{}, r.number
	}
	answers, err := askAll[jobstate.Tally](ctx, s, jobstate.Tallies(numbers), records...)
	for shard, list := range answers {
		for _, t := range list {
			out[t.Number][shard] = t
		}
	}
	return out, err
}

// tell brings those shards of a job to what its record says whose tallies differ from that or are missing, and updates these. A
// shard that is away does not keep the others from it.
func (s *Service) tell(ctx context.Context, r *record, ts tallies) error {
	shards := s.shardsOf(r)
	after := make([]jobstate.Tally, len(shards))
	content := slowlock.OnceValues(func() (*bulk, error) { return s.bulk(ctx, r) })
	var all errgroup.Group
	for i, shard := range shards {
		want := r.control(shard)
		after[i] = ts[shard]
		has := after[i].Control
		if has.Revision = want.Revision; after[i].Number != 0 && !after[i].Busy && has == want {
			continue
		}
		all.Go(func() (err error) {
			after[i], err = s.tellShard(ctx, r, shard, content)
			return err
		})
	}
	if err := all.Wait(); err != nil {
		return err
	}
	for i, shard := range shards {
		ts[shard] = after[i]
	}
	return nil
}

func (s *Service) tellShard(ctx context.Context, r *record, shard telemetry.ShardID, content func() (*bulk, error)) (jobstate.Tally, error) {
	p := jobstate.Plan{Number: r.number, Control: r.control(shard)}
	call := s.shards.Call
	for {
		t, err := decode[jobstate.Tally](call(ctx, shard, p.Request()))
		switch {
		case err != nil:
			return t, err
		case t.Number == 0 && p.Define == nil && p.Stop != jobstate.Delete:
			b, err := content()
			if err != nil {
				return t, err
			}
			p.Define = r.definition(b, shard, s.count())
		case !t.Busy:
			return t, nil
		case t.Number != 0:
			p.Define, call = nil, s.callInTurn
		}
	}
}

func (s *Service) callInTurn(ctx context.Context, shard telemetry.ShardID, request []byte) ([]byte, error) {
	select {
	case s.sweeps <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() { <-s.sweeps }()
	return s.shards.Call(ctx, shard, request)
}

// step decides what a job does next, and has it done. done is false if somebody else has changed the record meanwhile.
func (s *Service) step(ctx context.Context, r *record, ts tallies) (done bool, err error) {
	if r.Ended != 0 && r.Stop != jobstate.Delete && s.now().Before(time.UnixMicro(r.Ended).Add(Kept)) {
		return true, nil
	}
	if err := s.tell(ctx, r, ts); err != nil {
		return false, err
	}
	if r.Stop == jobstate.Delete {
		out, err := s.write(ctx, r, &catalog.Put{Remove: true, Notice: r.event(s.now(), "DELETED")})
		return out.Done, err
	}
	was := r.status(s.now())
	if !r.decide(s.now(), ts) {
		return true, nil
	}
	if done, err = s.replace(ctx, r, was); !done {
		return false, err
	}
	if status := r.status(s.now()); status != was {
		s.logger.Info("job status changed", "job", r.Spec.ID, "status", status, "reason", r.Reason)
	}
	return true, s.tell(ctx, r, ts)
}

// decide changes a record by the time and by the tallies of all its shards, which follow it. It reports whether it has.
func (r *record) decide(now time.Time, ts tallies) bool {
	sum, schedule := ts.sum(len(ts)), &r.Spec.Schedule
	if r.Ended != 0 {
		r.Stop = jobstate.Delete // it has been kept long enough
		return true
	}
	for i := 0; i < len(r.Spec.Abort) && r.Stop < jobstate.CancelQueued; i++ {
		if why := abortReason(&r.Spec.Abort[i], &sum.Counts); why != "" {
			r.Stop, r.Reason = jobstate.CancelQueued, why
			return true
		}
	}
	if sum.Resolved && sum.Counts.Open() == 0 && (!r.Spec.Continuous || r.Stop != jobstate.Running) {
		if r.Ended = now.UnixMicro(); r.Paused && r.Stop == jobstate.Running {
			r.Reason = ""
		}
		if sum.Counts.Total() == 0 {
			r.Reason = cmp.Or(r.Reason, "no devices match the targets")
		}
		return true
	}
	if stop := stops[schedule.AtEnd]; !schedule.End.IsZero() && !now.Before(schedule.End) && r.Stop < stop {
		r.Stop, r.Reason = stop, "its schedule ended at "+stamp(schedule.End)
		return true
	}
	closed := !nextOpening(schedule, now).Equal(now)
	changed := closed != r.Closed
	if r.Closed = closed; r.Closed || r.Paused || r.withheld || r.Stop != jobstate.Running {
		return changed
	}
	return r.grant(r.allowance(now, &sum), ts) || changed
}

// limit is how many devices the stage allows.
func (r *record) limit(sum *jobstate.Tally) int {
	if r.Stage >= len(r.Spec.Stages) {
		return math.MaxInt
	}
	return r.Spec.Stages[r.Stage].Of(sum.Released + sum.Free)
}

// allowance takes from the rate as many devices as may be released now.
func (r *record) allowance(now time.Time, sum *jobstate.Tally) int {
	n := max(0, min(sum.Free, r.limit(sum)-sum.Released))
	rate := r.Spec.Rate.Now(sum.Released, sum.Counts.Succeeded)
	if rate == 0 || n == 0 {
		return n
	}
	gap := 60e6 / rate // microseconds from one device to the next
	from := min(now.UnixMicro(), max(r.Through, now.UnixMicro()-burst.Microseconds()-int64(gap)))
	if r.Through == 0 {
		from = now.UnixMicro() - int64(math.Ceil(gap)) // the first one at once
	}
	if n = min(n, int(float64(now.UnixMicro()-from)/gap)); n > 0 {
		r.Through = from + int64(float64(n)*gap)
	}
	return n
}

// grant spreads n releases over the shards, so that every device that waits has the same chance.
func (r *record) grant(n int, ts tallies) bool {
	if n == 0 {
		return false
	}
	if r.Granted == nil {
		r.Granted = map[telemetry.ShardID]int{}
	}
	// Systematic sampling: n points at equal distances, from a random start, on the line of all that wait.
	free := ts.sum(0).Free
	at := rand.IntN(free)
	for _, shard := range slices.Sorted(maps.Keys(ts)) {
		next := at + n*ts[shard].Free
		if share := next/free - at/free; share > 0 {
			r.Granted[shard] += share
		}
		at = next
	}
	return true
}

// review has shards look at the devices that have joined or left continuous jobs, or that confirm one.
func (s *Service) review(ctx context.Context, records []*record, reviews *pace) error {
	ctx, cancel := context.WithTimeout(ctx, roundMax)
	defer cancel()
	records = slices.DeleteFunc(records, func(r *record) bool { return r.Ended != 0 || !r.Spec.Continuous && r.Spec.Confirm == nil })
	drift := jobstate.Drift{Now: s.now().UnixMicro()}
	for _, r := range records {
		drift.Numbers = append(drift.Numbers, r.number)
	}
	began := time.Now()
	found, err := askAll[jobstate.Review](ctx, s, drift.Question(), records...)
	if reviews.rest(began); err != nil {
		return err
	}
	var all errgroup.Group
	for shard, list := range found {
		all.Go(func() error {
			for _, whole := range list {
				for ids := range slices.Chunk(whole.Devices, jobstate.ReviewMax) {
					part := jobstate.Review{Number: whole.Number, Devices: ids}
					if _, err := s.callInTurn(ctx, shard, part.Request()); err != nil {
						return err
					}
				}
			}
			return nil
		})
	}
	return all.Wait()
}
