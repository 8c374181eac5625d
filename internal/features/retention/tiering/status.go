package tiering

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/store/archive"
	"github.com/sluice-iot/sluice/store/bucket"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

// eraseWithin is how long rewriting may take after Config.EraseAfter without an alarm.
const eraseWithin = 7 * 24 * time.Hour

// report records the outcome of a job.
func (w *Worker) report(id telemetry.ShardID, err error) {
	if errors.Is(err, errStarting) || errors.Is(err, tier.ErrConflict) {
		return
	}
	s := w.state(id)
	w.mu.Lock()
	defer w.mu.Unlock()
	if s.failure = err; err == nil {
		s.failures = 0
		return
	}
	w.metrics.failures.Inc()
	if s.failures++; s.failures == 1 {
		w.logger.Warn("tier: maintenance failed, retrying", "shard", id, "err", err)
	}
}

// noteAlarms records the conditions that need an operator.
func (j *job) noteAlarms() {
	var list []alarm.Alarm
	add := func(code alarm.Code, format string, args ...any) {
		list = append(list, alarm.Newf(code, "", format, args...))
	}
	if keys := slices.Sorted(maps.Keys(j.lost)); len(keys) > 0 {
		add(alarm.TierObjectLost, "%d tiered objects are unreadable, and queries that need them fail, for example %s: %s; restore them, or list them in archive.accept_loss",
			len(keys), keys[0], obs.OneLine(j.lost[keys[0]].Error()))
	}
	for _, o := range j.unlisted() {
		if err := j.rejected[o.Key()]; err != nil {
			add(alarm.TierFailing, "archived object %s cannot be adopted, so queries lack its readings: %s; replace it and restart the node, or remove it",
				o.Key(), obs.OneLine(err.Error()))
			break
		}
	}
	for _, folder := range slices.Sorted(maps.Keys(j.owned)) {
		if !j.owned[folder] {
			add(alarm.TierShared, "folder %s of the tier belongs to another cluster or an abandoned history, so deletions and retention leave it unchanged, "+
				"and new objects go to %s: if its owner is gone, add it to archive.take_over", folder, j.catalog.Owner.Folder)
		}
	}
	overdue := j.ago(j.cfg.EraseAfter + eraseWithin)
	if slices.ContainsFunc(j.catalog.Objects, func(o *tier.Object) bool { return j.pendingSince(o) < overdue }) {
		add(alarm.DeletionPending, "deleted rows are still in the bucket a week after archive.erase_after, but hidden from queries")
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.alarms = list
}

// Alarms returns the alarms of the catalogs that this node leads.
func (w *Worker) Alarms() (out []alarm.Alarm) {
	led := w.Catalogs.Led()
	w.mu.Lock()
	defer w.mu.Unlock()
	var failure error
	for _, id := range slices.Sorted(maps.Keys(w.shards)) {
		s := w.shards[id]
		// A single failure may be an election, and a former leader cannot retry.
		if s.failures > 1 && slices.Contains(led, id) {
			failure = cmp.Or(failure, s.failure)
		}
		for _, a := range s.alarms {
			if !slices.Contains(out, a) {
				out = append(out, a)
			}
		}
	}
	if failure != nil {
		out = append(out, alarm.Newf(alarm.TierFailing, "", "maintenance of the tier is failing: %s; %s", obs.OneLine(failure.Error()), advice(failure)))
	}
	return out
}

// Failing reports whether the latest round of a catalog that this node leads has failed.
func (w *Worker) Failing() bool {
	led := w.Catalogs.Led()
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.ContainsFunc(led, func(id telemetry.ShardID) bool { return w.shards[id] != nil && w.shards[id].failures > 0 })
}

func advice(err error) string {
	if refusal := (*bucket.Error)(nil); errors.As(err, &refusal) && refusal.Code == "AccessDenied" {
		return "allow s3:ListBucket, s3:GetObject, s3:PutObject, s3:DeleteObject and s3:AbortMultipartUpload, and check for locks"
	}
	return archive.Advice(err)
}
