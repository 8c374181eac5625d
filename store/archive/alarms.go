package archive

import (
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/obs"
)

// Alarms are about copies that the archive does not get, rows of this node that wait for it, and
// rows that are gone without a copy. a and h are nil where there is none.
func Alarms(a *Archiver, h *Hold, now time.Time) []string {
	return alarm.Texts(AlarmDetails(a, h, now))
}

// AlarmDetails is Alarms with codes and subjects.
func AlarmDetails(a *Archiver, h *Hold, now time.Time) (out []alarm.Alarm) {
	add := func(code alarm.Code, format string, args ...any) {
		out = append(out, alarm.Newf(code, "", format, args...))
	}
	if a != nil {
		if t := a.Trouble(); t.Err != nil {
			add(alarm.ArchiveFailing, "uploads to the archive have been failing since %s: %s; %s; %s", stamp(t.Since), obs.OneLine(t.Err.Error()), Advice(t.Err), untilLoss(h, t.Loss, now))
		}
	}
	if h == nil {
		return out
	}
	if held := h.State(); held.Late(now) {
		what := fmt.Sprintf("the archive lacks rows of %d shards (%.1f MiB) that have been past store.retention since %s", held.Shards, float64(held.Bytes)/(1<<20), stamp(held.Since))
		if held.Short {
			add(alarm.ArchiveLate, "%s; there is no space to keep them: the oldest are deleted without a copy", what)
		} else {
			add(alarm.ArchiveLate, "%s; they are kept until archived, but from %s they will be deleted without a copy (%s left)", what, stamp(held.Until), left(held.Until.Sub(now)))
		}
	}
	if l := h.Lost(now); l.Rows > 0 {
		add(alarm.ArchiveRowsLost, "%d rows, received up to %s, were deleted without a copy in the archive, most recently at %s", l.Rows, stamp(l.Received), stamp(l.At))
		out[len(out)-1] = out[len(out)-1].Lasting(lossTold - now.Sub(l.At))
	}
	return out
}

// untilLoss says what becomes of rows that are not copied.
func untilLoss(h *Hold, loss, now time.Time) string {
	switch {
	case h == nil:
		return "no rows are lost, store.retention keeps them all"
	case loss.IsZero():
		return "no rows are at risk yet"
	case !loss.After(now):
		return "rows are being deleted without a copy"
	}
	return fmt.Sprintf("the first rows will be deleted without a copy at %s (%s left)", stamp(loss), left(loss.Sub(now)))
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// left is a time to act in.
func left(d time.Duration) string { return fmt.Sprintf("%.1f h", max(0, d.Hours())) }
