package shard

import (
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/shard/device/session"
)

// SubscriberAlarms names, for each shard led here, the fleet-wide subscriber that is closest to losing messages.
func (h *Host) SubscriberAlarms() []string { return alarm.Texts(h.SubscriberAlarmDetails()) }

// SubscriberAlarmDetails is SubscriberAlarms with codes and subjects.
func (h *Host) SubscriberAlarmDetails() (out []alarm.Alarm) {
	for _, s := range h.all() {
		if s.raft.State() != raft.Leader {
			continue
		}
		var list []session.Laggard
		s.machine.Sessions(func(st *session.State) { list = st.Laggards() })
		if len(list) > 0 {
			out = append(out, alarm.New(alarm.SubscriberSlow, fmt.Sprint("shard/", s.id), subscriberAlarm(list)))
		}
	}
	return out
}

func subscriberAlarm(list []session.Laggard) string {
	worst, state, others := list[0], "is disconnected", ""
	if worst.Connected {
		state = "reads too slowly"
	}
	if len(list) > 1 {
		others = fmt.Sprintf(" (%d other clients in its shard are behind, too)", len(list)-1)
	}
	return fmt.Sprintf("MQTT subscriber %q %s and has %d queued messages%s; its queue is %.0f%% full, and drops new messages when full: "+
		"restore the client, end its session (sluice clients disconnect --end-session), or raise mqtt.sessions.queue_overflow_mib",
		worst.Client, state, worst.Queued, others, 100*worst.Used)
}
