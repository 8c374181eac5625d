package faults

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/promtest"
)

// With Config.Rules a Prometheus watches the run, and a fault lasts until its alert fires (C13).

const (
	nodeLost   = "SluiceNodeLost"
	network    = "SluiceNetworkDegraded"
	damaged    = "SluiceDataDamaged"
	restarting = "SluiceNodeRestarting"
	halted     = "SluiceStatusAlarm" // of the rollout of a bad firmware, for a day
)

// alertsOf are the alerts that a fault has to raise. The other faults are over before anybody could do something, or are what an
// operator does on purpose: they must raise none.
var alertsOf = map[string][]string{
	"F1a": {nodeLost}, "F1b": {nodeLost}, "F6a": {nodeLost}, "F8": {nodeLost}, "F11": {nodeLost}, "F15c": {nodeLost},
	"F2":  {"SluiceDown"},
	"F3":  {"SluiceQuorumLost"},
	"F5":  {nodeLost, "SluiceZoneLost"}, // the zone has one node, and the second alert takes the place of the first
	"F6b": {network}, "F6c": {network}, "F7": {network},
	"F9": {"SluiceClockSkew"}, "F9b": {"SluiceClockSkew"},
	"F10": {"SluiceDiskFilling"}, "F10b": {"SluiceDiskFilling"},
	"F12":  {"SluiceHighLatency"},
	"F13a": {damaged}, "F13b": {damaged}, "F13c": {damaged}, "F13d": {damaged}, "F13e": {damaged}, "F13f": {damaged},
	"F17a": {"SluiceDatabaseDown"}, "F17b": {"SluiceDatabaseDown"},
	"F24a": {restarting}, "F24b": {restarting},
	"F23": {halted}, "F24f": {halted},
	"F25a": {nodeLost}, "F25b": {"SluiceDown"},
	"F26": {nodeLost},
}

// alerts is what Prometheus has said during a run.
type alerts struct {
	*promtest.Server
	since  time.Time
	waited bool  // for those of the fault
	missed error // of that wait
}

func (r *Run) startPrometheus() error {
	if r.cfg.Rules == "" {
		return nil
	}
	speed := promtest.Speed
	if slices.Contains(alertsOf[r.fault.ID], restarting) {
		speed /= 3 // or the seconds that all nodes take to start would be an outage of minutes
	}
	s, err := promtest.Start(promtest.Config{Rules: r.cfg.Rules, Dir: filepath.Join(r.dir, "prometheus"), Speed: speed})
	if err != nil {
		return err
	}
	r.alerts = &alerts{Server: s}
	return r.scrapeNodes()
}

// scrapeNodes tells Prometheus of all nodes that there have been.
func (r *Run) scrapeNodes() error {
	if r.alerts == nil {
		return nil
	}
	var addrs []string
	for _, n := range r.Cluster.Nodes() {
		addrs = append(addrs, n.HTTP)
	}
	return r.alerts.Scrape(addrs...)
}

// quiet waits until Prometheus sees all nodes and has nothing to say of them.
func (r *Run) quiet(ctx context.Context, res *Result) {
	if r.alerts == nil {
		return
	}
	if err := r.alerts.AwaitQuiet(ctx, nodesCount); err != nil {
		res.fail("C13", "before the fault: %v", err)
	}
	r.alerts.since = time.Now()
}

// lasts is called while the fault is on. The first call returns when its alerts have fired, one after the other.
func (r *Run) lasts(ctx context.Context) {
	if r.alerts != nil && !slices.Contains(alertsOf[r.fault.ID], halted) { // which comes after the kills
		r.awaitAlerts(ctx)
	}
}

func (r *Run) awaitAlerts(ctx context.Context) {
	if r.alerts.waited {
		return
	}
	r.alerts.waited = true
	for _, name := range alertsOf[r.fault.ID] {
		if r.alerts.missed = r.alerts.AwaitFiring(ctx, name); r.alerts.missed != nil {
			return
		}
		r.say("%s fires", name)
	}
}

// judgeAlerts comes when the cluster has recovered. It waits until the alerts have ended, but for those that stay on purpose.
func (r *Run) judgeAlerts(ctx context.Context, res *Result) {
	if r.alerts == nil {
		return
	}
	want := alertsOf[r.fault.ID]
	stays := "" // an alert that tells of what has happened
	if len(want) > 0 && slices.Contains([]string{damaged, restarting, halted}, want[0]) {
		stays = want[0]
		r.awaitAlerts(ctx)
	}
	if r.alerts.missed != nil {
		res.fail("C13", "while the fault lasted: %v", r.alerts.missed)
	}
	if err := r.alerts.Await(ctx, `vector(1) unless on () ALERTS{alertname!="`+stays+`"}`); err != nil {
		res.fail("C13", "after the fault: %v", err)
	}
	var err error
	if res.Alerts, err = r.alerts.Judge(ctx, r.alerts.since, want...); err != nil {
		res.fail("C13", "%v", err)
	}
	r.say("alerts: %s", res.Alerts)
}
