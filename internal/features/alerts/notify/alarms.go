package notify

import (
	"fmt"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
)

const (
	// alarmAfter is how long a receiver must have failed: long enough for a few retries.
	alarmAfter = 10 * time.Second
	// webhookAlarmAfter is the same for the built-in receiver.
	webhookAlarmAfter = 5 * time.Minute
)

// Alarms reports failing receivers and lost notifications.
func (s *Service) Alarms() (out []alarm.Alarm) {
	now := s.deps.Now()
	for name, r := range s.reports() {
		out = append(out, r.alarms(name, now)...)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, shard := range s.shardStates {
		if st := shard.status; st != nil && now.Sub(time.UnixMicro(st.Loss.Time)) < alertlog.LossPeriod {
			out = append(out, alarm.Newf(alarm.NotificationsLost, fmt.Sprintf("shard/%d", id),
				"shard %d has dropped %d closed alerts before every receiver had them, recently of %s; `sluice alert list` still shows them",
				id, st.Dropped, nameLosses(st.Loss, namedMax)))
		}
	}
	alarm.Sort(out)
	return out
}

// Failing reports whether the latest notification of any receiver has failed.
func (s *Service) Failing() bool {
	for _, r := range s.reports() {
		if r.FailingSince != nil {
			return true
		}
	}
	return false
}

func (r *report) alarms(name string, now time.Time) (out []alarm.Alarm) {
	subject := "receiver/" + name
	if name != alertlog.Webhook && time.Since(r.abandonedAt) < alertlog.LossPeriod { // dead letters have their own alarm
		out = append(out, alarm.Newf(alarm.NotificationsLost, subject,
			"%d alerts could not be delivered to receiver %s and were abandoned, recently %s", r.Abandoned, name, r.abandonedAlerts).
			Lasting(alertlog.LossPeriod-time.Since(r.abandonedAt)))
	}
	if r.FailingSince == nil {
		return out
	}
	since := r.FailingSince.Time()
	switch {
	case name == alertlog.Webhook && now.Sub(since) >= webhookAlarmAfter:
		out = append(out, alarm.Newf(alarm.ReceiverFailing, "receiver/"+builtInName,
			"%d anomaly events are waiting for the webhook, the oldest since %s: %s; events become dead letters after %v",
			r.Waiting, since.Format(time.RFC3339), r.LastError, keepFor))
	case name != alertlog.Webhook && now.Sub(since) >= alarmAfter:
		code, advice := alarm.ReceiverFailing, fmt.Sprintf("check it with `sluice notify test %s`", name)
		if r.Refused > 0 && !r.down {
			code, advice = alarm.NotificationsRefused, "it accepts other alerts, but refuses "+r.RefusedAlerts
		}
		out = append(out, alarm.Newf(code, subject, "notifications to receiver %s are failing since %s, with %d alerts waiting: %s; %s",
			name, since.Format(time.RFC3339), r.Waiting, r.LastError, advice))
	}
	return out
}

func nameLosses(loss alertlog.Loss, limit int) string {
	var names []string
	for _, d := range loss.Devices[:min(len(loss.Devices), limit)] {
		names = append(names, fmt.Sprintf("%s (%d)", d.Device, d.Alerts))
	}
	return strings.Join(names, ", ")
}
