package tiering

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/store/tier"
)

// changeKeysMax keeps an entry of the log small.
const changeKeysMax = 1000

// reconcile compares the catalog with the listing, and with the damage that queries have found.
func (j *job) reconcile(ctx context.Context) error {
	began := time.Now()
	for _, o := range j.catalog.Objects {
		var fault error
		switch info, listed := j.listed[o.Key()]; {
		case !listed:
			fault = errMissing
		case info.Offline():
			fault = errOffline
		case j.damaged[o.Key()].Info == info:
			fault = j.damaged[o.Key()].err
		case info.Size != o.Bytes || j.Files.ObjectDamage(o) != nil || j.damaged[o.Key()].err != nil:
			if !j.inTime(began) {
				continue
			}
			if fault = j.rewrite(ctx, o, nil); fault != nil && !unreadable(fault) {
				return fault
			}
		}
		if fault != nil {
			j.lost[o.Key()] = fault
		}
	}
	for _, o := range j.catalog.Objects {
		if j.lost[o.Key()] != nil {
			if err := j.repair(ctx, o); err != nil {
				return err
			}
		}
	}
	return nil
}

// repair replaces a lost object from the local files, or gives it up if the operator has said so.
func (j *job) repair(ctx context.Context, o *tier.Object) (err error) {
	offline := errors.Is(j.lost[o.Key()], errOffline)
	switch {
	case j.hasFiles(o) && !offline:
		j.logger.Warn("tier: replacing a lost object from local files", "shard", j.shard, "path", o.Key(), "err", j.lost[o.Key()])
		err = j.uploadFiles(ctx, rangeOf(o))
	case j.givesUp(o.Key()) && !offline:
		j.logger.Warn("tier: operator accepted the loss of an object", "shard", j.shard, "path", o.Key(), "rows", o.Rows)
		err = j.discard(ctx, o.Key())
	default:
		return nil
	}
	if err == nil {
		delete(j.lost, o.Key())
	}
	return err
}

func (w *Worker) givesUp(key string) bool {
	return slices.ContainsFunc(w.cfg.AcceptLoss, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// readable returns the objects that are not known to be lost.
func (j *job) readable(objects []*tier.Object) []*tier.Object {
	return slices.DeleteFunc(slices.Clone(objects), func(o *tier.Object) bool { return j.lost[o.Key()] != nil })
}

// expire discards the objects past the retention: like the store, by receipt and from the beginning of the log or, with a
// database, by reading time.
func (j *job) expire(ctx context.Context) error {
	if j.cfg.Retention == 0 {
		return nil
	}
	var keys []string
	cutoff := j.ago(j.cfg.Retention)
	for _, o := range j.catalog.Objects {
		end := j.Files.WindowEnd(o.MaxReceived)
		if j.Database != nil || o.Rows == 0 {
			_, last, _ := o.Bounds()
			end = dayOf(max(last, o.Day)) + tier.Day
		}
		if end <= cutoff {
			keys = append(keys, o.Key())
		} else if j.Database == nil {
			break
		}
	}
	if len(keys) == 0 {
		return nil
	}
	if err := j.CheckRetention(ctx); err != nil {
		return err
	}
	return j.discard(ctx, keys[:min(len(keys), changeKeysMax)]...)
}

// collect removes garbage. That in the folder of another cluster stays listed, in case the folder is taken over.
func (j *job) collect(ctx context.Context) (failed error) {
	if len(j.catalog.Garbage) == 0 {
		return nil
	}
	if err := j.confirm(ctx); err != nil {
		return err
	}
	var removed []string
	began := time.Now()
	for _, key := range j.catalog.Garbage {
		if len(removed) == changeKeysMax || !j.inTime(began) {
			break
		}
		if _, exists := j.listed[key]; exists {
			if !j.owned[folderOf(key)] {
				continue
			}
			if err := j.remove(ctx, key); err != nil {
				failed = cmp.Or(failed, err)
				continue
			}
			delete(j.listed, key)
			j.metrics.removed.Inc()
		}
		removed = append(removed, key)
	}
	return errors.Join(failed, j.commit(ctx, func(c *tier.Change) { c.Removed = removed }))
}
