package notify

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	budgetsKind     = "notification-budgets"
	budgetsDocument = "usage"
	budgetMax       = 100_000
	budgetPeriod    = 24 * time.Hour
	summaryGroup    = "summary" // the keys of other groups are quoted or empty
)

// BudgetsKind describes the document in which the sending node stores how much of its daily budget each receiver has used.
func BudgetsKind() settings.Kind {
	return settings.Kind{Name: budgetsKind, Max: 1, BytesMax: meta.DocumentBytesMax, Check: func(map[string]string, string) error { return nil }}
}

// lane is the way in which an alert reaches a receiver.
type lane byte

const (
	laneDirect   lane = iota // the budget does not apply
	laneHeld                 // it waits for the next summary, and stays due in its shard
	laneAdmitted             // it was counted against the budget
	laneSummary
)

// usage is the state of a budget on one day.
type usage struct {
	Start    int64   `json:"start"` // Unix seconds
	Sent     int     `json:"sent"`
	Ordinary int     `json:"ordinary"` // of those, the ones that were not important
	Bar      float64 `json:"bar"`      // a severity that enough anomalies of the last summary had to fill the budget
}

// admit counts an anomaly if the budget has room for it. Half is reserved for important ones, which may come late in the day.
func (u *usage) admit(severity float64, budget int) bool {
	important := severity >= max(criticalSeverity, u.Bar)
	if u.Sent >= budget || !important && u.Ordinary >= budget/2 {
		return false
	}
	u.Sent++
	if !important {
		u.Ordinary++
	}
	return true
}

func (r *receiver) parseBudget() error {
	at, err := time.Parse("15:04", cmp.Or(r.SummaryAt, "00:00"))
	switch {
	case r.AnomalyBudget < 0 || r.AnomalyBudget > budgetMax:
		return fmt.Errorf("invalid anomaly_budget %d: use 1 to %d, or 0 for none", r.AnomalyBudget, budgetMax)
	case r.AnomalyBudget > 0 && r.kind.routes:
		return errors.New("a receiver of type alertmanager does not use anomaly_budget: it cannot take a summary")
	case r.AnomalyBudget == 0 && r.SummaryAt != "":
		return errors.New("summary_at requires anomaly_budget")
	case err != nil:
		return fmt.Errorf("invalid summary_at %.40q: use a time of day in UTC, such as 07:30", r.SummaryAt)
	}
	r.summaryAt = time.Duration(at.Hour())*time.Hour + time.Duration(at.Minute())*time.Minute
	return nil
}

// dayOf returns the beginning of the budget's day.
func (r *receiver) dayOf(t time.Time) time.Time {
	return t.Add(-r.summaryAt).Truncate(budgetPeriod).Add(r.summaryAt)
}

// patience is the time after which a closed alert that cannot be delivered is abandoned.
func (r *receiver) patience() time.Duration {
	if r.AnomalyBudget > 0 {
		return budgetPeriod + keepFor
	}
	return keepFor
}

// budgets reports whether the budget applies. It does not to the changes of an anomaly that was last sent on the day it opened.
func (r *receiver) budgets(item *alertlog.Item) bool {
	if r.AnomalyBudget == 0 {
		return false
	}
	switch item.Typed().Kind {
	case telemetry.AlertDetector, telemetry.AlertModel, telemetry.AlertExternal:
		return !item.Notified || r.dayOf(time.UnixMicro(item.Last.Time)).UnixMicro() > item.Raised
	}
	return false
}

// route sets the lane and the group of an alert that is new or has changed.
func (r *receiver) route(d *due) {
	if !r.budgets(&d.Item) {
		d.lane = laneDirect
	} else if d.lane == laneDirect {
		d.lane = laneHeld
	}
	if d.lane != laneSummary {
		d.group = r.groupOf(&d.Alert)
	}
}

// dueSince returns the time from which an alert has waited. The clock of an idle shard can be behind, so it counts only for
// the alerts that an earlier leader has left.
func (w *worker) dueSince(d *due, now time.Time) time.Time {
	since := now.Add(-time.Since(d.since)).UnixMicro()
	inherited := d.since.Sub(w.began) < rescanEvery
	if inherited && !d.Notified {
		since = min(since, d.Raised)
	} else if inherited && d.Ended != 0 {
		since = min(since, d.Ended)
	}
	return time.UnixMicro(since)
}

// ration returns the waiting alerts without those that the budget holds. Those of earlier days become the summary.
func (w *worker) ration(waiting []*due) []*due {
	r := w.receiver
	if r.AnomalyBudget == 0 {
		return waiting
	}
	now := w.deps.Now()
	start := r.dayOf(now)
	w.beginDay(start)
	var news []*due
	var summarized []float64
	for _, d := range waiting {
		switch {
		case d.lane != laneHeld:
		case w.dueSince(d, now).Before(start):
			d.lane = laneSummary
			d.group = summaryGroup
			d.released = true
			summarized = append(summarized, d.Severity)
		case !d.Notified || d.Ended == 0 && lastGrade(&d.Item) != anomaly.Grade(d.Severity):
			news = append(news, d)
		}
	}
	if surplus := len(summarized) - r.AnomalyBudget; surplus >= 0 {
		slices.Sort(summarized)
		w.usage.Bar = summarized[surplus]
	}
	w.admit(news)
	return slices.DeleteFunc(waiting, func(d *due) bool { return d.lane == laneHeld })
}

// admit spends the budget on the most severe anomalies, once all shards have been polled for those of the same moment.
func (w *worker) admit(news []*due) {
	budget := w.receiver.AnomalyBudget
	news = slices.DeleteFunc(news, func(d *due) bool {
		trial := w.usage
		return !trial.admit(d.Severity, budget)
	})
	if !slices.ContainsFunc(news, func(d *due) bool { return time.Since(d.since) > pollEvery }) {
		return
	}
	prioritize(news)
	for _, d := range news {
		if w.usage.admit(d.Severity, budget) {
			d.lane = laneAdmitted
		}
	}
}

func parseUsages(text string) (all map[string]usage) {
	if json.Unmarshal([]byte(text), &all) != nil || all == nil {
		return map[string]usage{}
	}
	return all
}

// beginDay starts a new budget, or continues that of an earlier leader.
func (w *worker) beginDay(start time.Time) {
	if w.usage.Start == start.Unix() {
		return
	}
	w.usage = parseUsages(w.deps.Meta.State().Settings[budgetsKind].Texts[budgetsDocument])[w.id]
	if w.usage.Start != start.Unix() {
		w.usage = usage{Start: start.Unix()}
	}
	w.savedUsage = w.usage
}

// saveUsage follows the deliveries of a round, so that it delays none of them. The next round retries it.
func (w *worker) saveUsage(ctx context.Context) {
	if w.usage == w.savedUsage || !w.deps.Meta.IsLeader() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, roundMax)
	defer cancel()
	err := w.deps.Settings.Change(ctx, budgetsKind, budgetsDocument, func(old string) (string, error) {
		all := parseUsages(old)
		ids := w.receiverIDs(nil)
		maps.DeleteFunc(all, func(id string, _ usage) bool { return !slices.Contains(ids, id) })
		all[w.id] = w.usage
		text, err := json.Marshal(all)
		return string(text), err
	})
	if err != nil {
		w.logger.Debug("cannot save the used budget", "receiver", w.name, "err", err)
		return
	}
	w.savedUsage = w.usage
}
