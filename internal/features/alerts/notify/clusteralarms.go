package notify

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	alarmsKind  = "alarm-notifications"
	alarmsEvery = 5 * time.Second
	// An alarm becomes an alert after alarmFor, which outlasts an election, and resolves after alarmKeepFor without it.
	alarmFor     = 15 * time.Second
	alarmKeepFor = time.Minute

	alarmTextBytesMax = 1000
)

// AlarmsKind describes the documents in which the sending node stores the notification state of cluster alarms.
func AlarmsKind() settings.Kind {
	return settings.Kind{Name: alarmsKind, Max: 64, BytesMax: meta.DocumentBytesMax, Check: func(map[string]string, string) error { return nil }}
}

// clusterAlarms turns alarms into alerts. Their log is in memory, so that delivery needs neither shards nor a quorum. Each node
// saves its log under its own name when it can, and the sending node merges the logs of the others.
type clusterAlarms struct {
	*Service
	log      *alertlog.Local
	recorded chan struct{} // signals that the log should be saved

	// The rest belongs to the goroutine of run.
	receivers []string
	saved     bool // the last save has succeeded
	observed  map[alarmKey]observation
	merged    map[string]string // documents that the log already has, by node
	inherited string            // the unsaved log of the previous process, until it is a document
	inFile    string            // the content of Deps.UnsavedFile
}

type alarmKey struct {
	code    alarm.Code
	subject string
}

type observation struct {
	first, last time.Time
	awaited     bool // see awaitNewLeaders
}

func newClusterAlarms(s *Service) *clusterAlarms {
	return &clusterAlarms{
		Service: s, log: alertlog.NewLocal(s.deps.Now), recorded: make(chan struct{}, 1),
		observed: map[alarmKey]observation{}, merged: map[string]string{},
	}
}

func (c *clusterAlarms) query(_ context.Context, request []byte) ([]byte, error) {
	return c.log.Query(request)
}

func (c *clusterAlarms) call(_ context.Context, request []byte) error {
	err := c.log.Call(request)
	select {
	case c.recorded <- struct{}{}:
	default:
	}
	return err
}

func (c *clusterAlarms) run(ctx context.Context) {
	ticker := time.NewTicker(alarmsEvery)
	defer ticker.Stop()
	c.loadUnsaved()
	active := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.recorded:
		case <-ticker.C:
			c.passOnInherited(ctx)
			if c.sends.Load() {
				active = true
				c.update(ctx)
			}
		}
		if !active {
			continue
		}
		if err := c.save(ctx); errors.As(err, new(*settings.InvalidError)) {
			c.logger.Warn("cannot save the notifications of cluster alarms; a failover will repeat them", "err", err)
		} else if err == nil && !c.sends.Load() {
			active = false
			c.setReceivers(nil)
			clear(c.observed)
			clear(c.merged)
		}
	}
}

func (c *clusterAlarms) setReceivers(names []string) {
	c.receivers = names
	_ = c.log.Call(alertlog.SetReceivers(names)) // the request is valid
}

func (c *clusterAlarms) update(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	cfg := c.config()
	names := cfg.idsOf(cfg.alarmReceivers())
	if len(names)+len(c.receivers)+len(c.deps.Meta.State().Settings[alarmsKind].Texts) == 0 {
		return
	}
	defer c.changes.Add(1)
	c.setReceivers(names)
	c.merge(c.deps.Settings.Texts(ctx, alarmsKind))
	if c.inherited != "" {
		c.merge(map[string]string{string(c.deps.Node) + inheritedSuffix: c.inherited})
	}
	if len(names) == 0 {
		return
	}
	current, err := c.deps.Alarms(ctx)
	if err != nil {
		c.logger.Warn("cannot read the cluster's alarms for notifications", "err", err)
		return
	}
	c.awaitNewLeaders(ctx, current, time.Now())
	c.observe(current, time.Now())
}

// awaitNewLeaders keeps the alerts open whose alarm may have vanished with its node, until that node's successors have looked for the cause.
func (c *clusterAlarms) awaitNewLeaders(ctx context.Context, current []alarm.Alarm, now time.Time) {
	nodeDown := slices.ContainsFunc(current, func(a alarm.Alarm) bool { return a.Code == alarm.NodeDown })
	for key, seen := range c.observed {
		if key.code.Recall() == 0 || now.Sub(seen.last) < alarmKeepFor {
			continue
		}
		seen.awaited = nodeDown && now.Sub(seen.last) < alarmKeepFor+key.code.Recall() || c.deps.Suspected != nil && c.deps.Suspected(ctx, key.code)
		c.observed[key] = seen
	}
}

func (c *clusterAlarms) merge(texts map[string]string) {
	for node, text := range texts {
		if old, ok := c.merged[node]; old == text || ok && node == string(c.deps.Node) {
			continue
		}
		c.merged[node] = text
		snapshot, err := base64.StdEncoding.DecodeString(text)
		if err == nil {
			err = c.log.Merge(snapshot)
		}
		if err != nil {
			c.logger.Warn("cannot read the notifications of cluster alarms; they will be repeated", "member", node, "err", err)
		}
	}
}

// save writes this node's document, and removes those that it has merged.
func (c *clusterAlarms) save(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, shardTimeout)
	defer cancel()
	self, text := string(c.deps.Node), base64.StdEncoding.EncodeToString(c.log.Snapshot())
	stored := c.deps.Meta.State().Settings[alarmsKind].Texts
	if last := c.merged[self]; stored[self] == "" && last == text && !c.sends.Load() && c.saved {
		return nil // the next sender has already merged it
	}
	c.merged[self], c.saved = text, false
	if stored[self] != text {
		if c.deps.Meta.Leader() == "" { // before the attempt, which lasts until its timeout
			c.keepUnsaved(cmp.Or(text, c.inherited))
		}
		if err := c.deps.Settings.Change(ctx, alarmsKind, self, func(string) (string, error) { return text, nil }); err != nil {
			return err
		}
	}
	c.keepUnsaved(c.inherited)
	c.saved = true
	for node, old := range stored {
		if node == self || old != c.merged[node] || !c.deps.Meta.IsLeader() {
			continue
		}
		if err := c.deps.Settings.Change(ctx, alarmsKind, node, func(string) (string, error) { return "", nil }); err != nil {
			return err
		}
	}
	return nil
}

func (c *clusterAlarms) observe(list []alarm.Alarm, now time.Time) {
	current, open := map[alarmKey]alarm.Alarm{}, map[alarmKey]bool{}
	for _, a := range list {
		key := alarmKey{a.Code, a.Subject}
		current[key] = a
		c.observed[key] = observation{first: cmp.Or(c.observed[key].first, now), last: now}
	}
	for _, a := range c.log.Open() {
		known := alarmOf(&a)
		key := alarmKey{known.Code, known.Subject}
		open[key] = true
		seen, ok := c.observed[key]
		switch {
		case !ok: // another node has opened it
			c.observed[key] = observation{first: now, last: now}
		case seen.awaited:
		case now.Sub(seen.last) >= alarmKeepFor:
			a.Closed = max(a.Opened, c.deps.Now().Add(seen.last.Sub(now)).UnixMicro())
			c.log.Put(&a)
		case current[key].Severity == alarm.Critical && known.Severity != alarm.Critical:
			a.Severity, a.Detail = criticalAlarmSeverity, clip(current[key].Text, alarmTextBytesMax)
			c.log.Put(&a)
		}
	}
	for key, seen := range c.observed {
		if a, ok := current[key]; ok && !open[key] && now.Sub(seen.first) >= alarmFor {
			c.log.Put(alertOfAlarm(a, c.deps.Now().Add(seen.first.Sub(now))))
		} else if now.Sub(seen.last) >= alarmKeepFor && !seen.awaited || !open[key] && now.Sub(seen.last) >= alarmFor {
			delete(c.observed, key)
		}
	}
}

// The severities of the alerts of alarms.
const warningAlarmSeverity, criticalAlarmSeverity = 50, 100

func alertOfAlarm(a alarm.Alarm, opened time.Time) *telemetry.Anomaly {
	nan, hash := math.NaN(), sha256.Sum256([]byte(string(a.Code)+" "+a.Subject))
	out := &telemetry.Anomaly{
		ID: fmt.Sprintf("cluster-%d-%x", opened.Unix(), hash[:6]), Kind: telemetry.AlertCluster, Opened: opened.UnixMicro(),
		Cause: string(a.Code), Detail: clip(a.Text, alarmTextBytesMax), Severity: warningAlarmSeverity,
		Value: nan, Expected: nan, Low: nan, High: nan,
		Attributes: telemetry.NewAlertAttributes([]telemetry.Attribute{
			{Key: "code", Value: string(a.Code)}, {Key: "subject", Value: a.Subject}, {Key: "runbook", Value: a.Runbook},
		}),
	}
	if a.Severity == alarm.Critical {
		out.Severity = criticalAlarmSeverity
	}
	return out
}

// alarmOf reverses alertOfAlarm.
func alarmOf(a *telemetry.Anomaly) alarm.Alarm {
	out := alarm.Alarm{Code: alarm.Code(a.Cause), Severity: alarm.Severity(anomaly.Grade(a.Severity)), Text: a.Detail}
	out.Subject, _ = a.Attributes.Value("subject")
	out.Runbook, _ = a.Attributes.Value("runbook")
	return out
}
