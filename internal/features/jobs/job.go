package jobs

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/v1/jobspec"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/internal/features/jobs/state/catalog"
)

// The statuses of a job: those of AWS IoT Core, and Paused.
const (
	Scheduled  = "SCHEDULED"
	InProgress = "IN_PROGRESS"
	Paused     = "PAUSED"
	Completed  = "COMPLETED"
	Canceled   = "CANCELED"
	Deleting   = "DELETION_IN_PROGRESS"
)

func (r *record) status(now time.Time) string {
	switch {
	case r.Stop == jobstate.Delete:
		return Deleting
	case r.Stop >= jobstate.CancelQueued:
		return Canceled
	case r.Ended != 0:
		return Completed
	case r.Paused:
		return Paused
	case now.Before(r.Spec.Schedule.Start):
		return Scheduled
	}
	return InProgress
}

func (s *Service) describe(r *record, ts tallies) jobspec.Job {
	sum, now := ts.sum(len(s.shardsOf(r))), s.now()
	j := jobspec.Job{
		Spec: r.Spec, Named: r.Named, Status: r.status(now), Reason: r.Reason, Stage: r.Stage, CreatedAt: time.UnixMicro(r.Created).UTC(),
		Progress: jobspec.Progress{Counts: sum.Counts},
	}
	j.StageReleased = sum.Resolved && (sum.Free == 0 || sum.Released >= r.limit(&sum))
	j.StageOver = j.StageReleased && sum.Counts.Open() == sum.Free
	if r.Ended != 0 {
		j.EndedAt = time.UnixMicro(r.Ended).UTC()
	} else if r.Stop < jobstate.CancelQueued {
		j.Holds = r.holds(now, &sum)
	}
	return j
}

// holds says why devices do not get a job.
func (r *record) holds(now time.Time, sum *jobstate.Tally) (out []string) {
	if sum.Full {
		out = append(out, "a shard has reached its execution limit or lacks memory, so some devices are missing: delete finished jobs")
	} else if !sum.Resolved {
		out = append(out, "resolving target devices")
	}
	waiting := devices(sum.Counts.Waiting + sum.Counts.Held)
	switch next, rate := nextOpening(&r.Spec.Schedule, now), r.Spec.Rate.Now(sum.Released, sum.Counts.Succeeded); {
	case r.withheld:
		out = append(out, "no device is offered this job after a restore or rollback: see sluice cluster resume")
	case r.Paused:
		out = append(out, waiting+" until the job is resumed")
	case next.IsZero():
		out = append(out, waiting+" for a window, but no windows remain: cancel the job")
	case now.Before(r.Spec.Schedule.Start) && len(r.Spec.Schedule.Windows) == 0:
		out = append(out, waiting+" for the start at "+stamp(next))
	case !next.Equal(now):
		out = append(out, waiting+" for the next window at "+stamp(next))
	case sum.Free > 0 && sum.Released >= r.limit(sum):
		out = append(out, fmt.Sprintf("%s until the job is advanced from stage %d of %d", waiting, r.Stage+1, len(r.Spec.Stages)))
	case sum.Free > 0 && rate > 0:
		left := time.Duration(min(max(float64(sum.Free)/rate*60, 1), 1e9)) * time.Second
		out = append(out, fmt.Sprintf("%s for the rate limit of %.0f per minute; the last will be released in %s", waiting, math.Floor(rate), left))
	case sum.Counts.Total() == 0 && sum.Resolved && r.Spec.Continuous:
		out = append(out, "no devices match the targets yet")
	}
	return out
}

func devices(n int) string {
	if n == 1 {
		return "1 device is waiting"
	}
	return fmt.Sprintf("%d devices are waiting", n)
}

// shownMax ids are in what Get returns.
const shownMax = 1000

// Get returns a job with its document, and says what it waits for.
func (s *Service) Get(ctx context.Context, id string) (jobspec.Job, error) {
	r, err := s.read(ctx, id)
	if err != nil {
		return jobspec.Job{}, err
	}
	all, err := s.tallies(ctx, r)
	if err != nil {
		return jobspec.Job{}, err
	}
	b, err := s.bulk(ctx, r)
	if err != nil {
		return jobspec.Job{}, err
	}
	j := s.describe(r, all[r.number])
	if j.Document = b.Document; len(b.IDs) <= shownMax {
		j.Targets.IDs = b.IDs
	}
	if p := &j.Progress; p.Queued+p.InProgress+p.Confirming == 0 {
		return j, nil
	}
	waits, err := askAll[jobstate.Wait](ctx, s, jobstate.Waits(r.number), r)
	j.Holds = append(j.Holds, explain(slices.Concat(slices.Collect(maps.Values(waits))...))...)
	return j, err
}

// explainedMax reasons are named, those with most devices first.
const explainedMax = 10

// explain puts into words what the shards say that executions wait for.
func explain(waits []jobstate.Wait) (out []string) {
	merged := map[string]*jobstate.Wait{}
	for i := range waits {
		w := &waits[i]
		if merged[w.Why+w.Job] == nil {
			merged[w.Why+w.Job] = &jobstate.Wait{Why: w.Why, Job: w.Job}
		}
		merged[w.Why+w.Job].Add(w.Devices, &w.Oldest)
	}
	all := slices.SortedFunc(maps.Values(merged), func(a, b *jobstate.Wait) int {
		return cmp.Or(cmp.Compare(b.Devices, a.Devices), strings.Compare(a.Why+a.Job, b.Why+b.Job))
	})
	for _, w := range all[:min(len(all), explainedMax)] {
		out = append(out, sentence(w))
	}
	if len(all) > explainedMax {
		out = append(out, fmt.Sprintf("and %d more reasons: list the executions to see which job blocks each one", len(all)-explainedMax))
	}
	return out
}

func sentence(w *jobstate.Wait) string {
	e := &w.Oldest
	at := func(us int64) string { return stamp(time.UnixMicro(us).UTC()) }
	timer := ""
	if e.TimesOutAt != 0 {
		timer = ", times out at " + at(e.TimesOutAt)
	} else if e.Status != jobstate.Queued {
		timer = ", no timeout"
	}
	switch w.Why {
	case jobstate.WaitBehind:
		return fmt.Sprintf("%d queued behind job %s; longest wait on %s, where that job has been %s since %s%s", w.Devices, w.Job, e.Device, e.Status, at(cmp.Or(e.StartedAt, e.QueuedAt)), timer)
	case jobstate.WaitUnknown:
		return fmt.Sprintf("%d queued for devices with no telemetry, attributes or credentials, such as %s: check the device id", w.Devices, e.Device)
	case jobstate.WaitUntaken:
		return fmt.Sprintf("%d queued but not started: the device is offline or has not requested the job; longest wait on %s, since %s", w.Devices, e.Device, at(e.QueuedAt))
	case jobstate.WaitUnconfirmed:
		return fmt.Sprintf("%d reported SUCCEEDED but not the confirming attribute; longest wait on %s, since %s%s", w.Devices, e.Device, at(e.UpdatedAt), timer)
	}
	return fmt.Sprintf("%d in progress; longest without an update: %s, since %s%s", w.Devices, e.Device, at(e.UpdatedAt), timer)
}

// List returns the jobs behind an id, in the order of ids, without their documents and the ids among their targets.
func (s *Service) List(ctx context.Context, after string, limit int) ([]jobspec.Job, error) {
	records, err := s.records(ctx, &catalog.Selection{After: after, Limit: limit})
	if err != nil {
		return nil, err
	}
	all, err := s.tallies(ctx, records...)
	if err != nil {
		return nil, err
	}
	out := make([]jobspec.Job, len(records))
	for i, r := range records {
		out[i] = s.describe(r, all[r.number])
	}
	return out, nil
}

// Selection is some executions of a job.
type Selection struct {
	Status jobstate.Status // 0 is any
	After  string          // id of a device
	Limit  int
}

// Executions lists those of a job, in the order of device ids.
func (s *Service) Executions(ctx context.Context, id string, q Selection) ([]jobstate.Execution, error) {
	r, err := s.read(ctx, id)
	if err != nil {
		return nil, err
	}
	// Devices are spread evenly, so a shard seldom has more than twice its share of a page. One that has as many as it was asked for
	// may have more: what follows its last one is asked for again.
	var out []jobstate.Execution
	share := jobstate.Selection{Number: r.number, Status: q.Status, After: q.After, Limit: min(q.Limit, 2*q.Limit/len(s.shardsOf(r))+16)}
	for more := true; more && len(out) < q.Limit; {
		lists, err := askAll[jobstate.Execution](ctx, s, share.Question(), r)
		if err != nil {
			return nil, err
		}
		more = false
		for _, list := range lists {
			if n := len(list); n == share.Limit && (!more || list[n-1].Device < share.After) {
				more, share.After = true, list[n-1].Device
			}
			out = append(out, list...)
		}
		out = slices.DeleteFunc(out, func(e jobstate.Execution) bool { return more && e.Device > share.After })
	}
	slices.SortFunc(out, func(a, b jobstate.Execution) int { return strings.Compare(a.Device, b.Device) })
	return out[:max(0, min(q.Limit, len(out)))], nil
}

// OfDevice lists the executions of a device, the oldest job first.
func (s *Service) OfDevice(ctx context.Context, id string) ([]jobstate.Execution, error) {
	shard, err := s.shardOf(id)
	if err != nil {
		return nil, err
	}
	return decode[[]jobstate.Execution](s.shards.Query(ctx, shard, jobstate.Kind, jobstate.OfDevice(id)))
}
