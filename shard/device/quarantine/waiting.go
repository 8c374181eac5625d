package quarantine

import (
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// waitingPrefixes and waitingParts recognize the reasons that do not concern the payload. Snapshots and edge agents have only
// the text of a reason. Replicas compare it, so a change to these lists needs a feature level.
var (
	waitingPrefixes = []string{
		telemetry.ReasonNoMemory,
		"no policy allows this publish",
		"not allowed to publish telemetry for device ",
		"no telemetry mapping matches topic ",
		"a policy denies site ",
		"the topic is not among this client's topics",
	}
	waitingParts = []string{`" does not belong to site `, `" is not among this `} // after `device "ID`
)

// IsWaiting reports whether a message with this reason waits for a permission, a mapping or memory, and can then be replayed unchanged.
func IsWaiting(reason string) bool {
	if strings.HasPrefix(reason, `device "`) {
		return slices.ContainsFunc(waitingParts, func(part string) bool { return strings.Contains(reason, part) })
	}
	return slices.ContainsFunc(waitingPrefixes, func(prefix string) bool { return strings.HasPrefix(reason, prefix) })
}

// invalidDevicePrefix begins the reason of a publish whose topic has an invalid device ID.
const invalidDevicePrefix = "device id does not match "

// IsWaitingOn is like IsWaiting, but also knows the topics such as devices/SITE/ID/telemetry, which are invalid only until a
// mapping covers them.
func IsWaitingOn(topic, reason string) bool {
	return IsWaiting(reason) || strings.HasPrefix(reason, invalidDevicePrefix) && telemetry.ParseTopic(topic).Nested()
}

func (q *Message) waitsAt(level uint32) bool {
	if replaysWithoutTopicWaits(level) {
		return IsWaiting(q.Reason)
	}
	return IsWaitingOn(q.Topic, q.Reason)
}

// Waiting counts the waiting messages and returns the first. It omits those that lack memory, which have their own alarm.
func (q *State) Waiting() (count int, first Message) {
	for i := range q.items {
		m := &q.items[i]
		if m.Reason == telemetry.ReasonNoMemory || !IsWaitingOn(m.Topic, m.Reason) {
			continue
		}
		if count == 0 {
			first = *m
		}
		count++
	}
	return count, first
}

// Expires returns the time at which the message is dropped, in microseconds.
func (q *Message) Expires() int64 { return q.Received + ageMax }

// LargestSender returns the sender with the most messages, and their number.
func (q *State) LargestSender() (sender string, count int) {
	counts := map[string]int{}
	for i := range q.items {
		name := q.items[i].Sender()
		counts[name]++
		if counts[name] > count {
			sender = name
			count = counts[name]
		}
	}
	return sender, count
}
