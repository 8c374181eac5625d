package notify

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
)

const (
	// By default a group waits until no alert has joined it for gatherMin, which covers the spread between shards. It waits
	// at most for gatherMax, and only for gatherMin if it has a critical alert.
	gatherMin = 5 * time.Second
	gatherMax = 30 * time.Second

	// A condition flaps when flapMessages messages have announced it, each within twice flapHold of the last. Its next alerts
	// join other messages, but cause one only after flapHold, or after flapSteady if they stay open.
	flapMessages = 3
	flapHold     = 30 // intervals of the receiver
	flapSteady   = 5  // intervals of the receiver

	criticalSeverity = 75
)

// groupOf returns the key of an alert's group.
func (r *receiver) groupOf(a *alertlog.Alert) (key string) {
	for _, name := range r.GroupBy {
		key += strconv.Quote(field(a, name))
	}
	return key
}

// field returns a value by which alerts can be grouped.
func field(a *alertlog.Alert, name string) string {
	switch name {
	case "rule":
		return cmp.Or(a.Rule(), a.Cause)
	case "cause":
		return a.Cause
	case "sensor":
		return a.Sensor
	case "kind":
		return string(a.Typed().Kind)
	case "grade", "severity":
		return anomaly.Grade(a.Severity)
	case "device":
		return a.Device
	case "group":
		return a.Groups
	case "gateway":
		return a.Gateway
	}
	value, _ := a.Attributes.Value(strings.TrimPrefix(name, "attributes."))
	return value
}

// schedule decides when the groups of one receiver are sent.
type schedule struct {
	sent      map[string]time.Time // by group
	announced map[condition]announcements
}

// condition is common to successive alerts about the same problem.
type condition struct{ device, cause, sensor, grade string }

type announcements struct {
	count int
	last  time.Time
}

func newSchedule() schedule {
	return schedule{sent: map[string]time.Time{}, announced: map[condition]announcements{}}
}

func conditionOf(d *due) condition {
	return condition{subjectOf(&d.Alert), d.Cause, d.Sensor, anomaly.Grade(d.Severity)}
}

// release returns the waiting alerts whose groups are ready.
func (s *schedule) release(r *receiver, waiting []*due, now time.Time) []*due {
	groups := map[string][]*due{}
	for _, d := range waiting {
		groups[d.group] = append(groups[d.group], d)
	}
	for _, members := range groups {
		if s.ready(r, members, now) {
			for _, d := range members {
				// An open alert that flaps stays behind, or its end would cause the next message.
				d.released = d.released || d.Ended != 0 || !s.flapping(r, d, now.Sub(d.since))
			}
		}
	}
	return slices.DeleteFunc(waiting, func(d *due) bool { return !d.released })
}

func (s *schedule) ready(r *receiver, members []*due, now time.Time) bool {
	oldest, newest, critical := time.Duration(-1), time.Duration(math.MaxInt64), false
	for _, d := range members {
		if d.released && !d.suspected && d.recipients == "" {
			return true // new alerts join a notification that is not delivered yet
		}
		if age := now.Sub(d.since); !d.released && !s.flapping(r, d, age) {
			oldest, newest = max(oldest, age), min(newest, age)
			critical = critical || d.Severity >= criticalSeverity && d.Ended == 0
		}
	}
	switch {
	case oldest < 0, now.Sub(s.sent[members[0].group]) < r.interval:
		return false
	case r.GroupWait != "":
		return oldest >= r.groupWait
	case critical:
		return oldest >= min(r.interval, gatherMin)
	}
	return newest >= gatherMin || oldest >= min(r.interval, gatherMax)
}

// flapUnit is the receiver's interval, within bounds that keep the delay of flapping alerts useful.
func (r *receiver) flapUnit() time.Duration { return min(max(r.interval, time.Second), time.Minute) }

func (s *schedule) flapping(r *receiver, d *due, age time.Duration) bool {
	if d.Notified || !r.kind.summarizes || s.announced[conditionOf(d)].count < flapMessages {
		return false
	}
	return age < flapSteady*r.flapUnit() || d.Ended != 0 && age < flapHold*r.flapUnit()
}

// delivered notes one message or request.
func (s *schedule) delivered(r *receiver, batch []*due, now time.Time) {
	s.sent[batch[0].group] = now
	if !r.kind.summarizes {
		return
	}
	for _, d := range batch {
		key := conditionOf(d)
		if old := s.announced[key]; !d.Notified && !old.last.Equal(now) {
			s.announced[key] = announcements{old.count + 1, now}
		}
	}
}

func (s *schedule) expire(r *receiver, now time.Time) {
	maps.DeleteFunc(s.sent, func(_ string, at time.Time) bool { return now.Sub(at) >= r.interval })
	maps.DeleteFunc(s.announced, func(_ condition, a announcements) bool { return now.Sub(a.last) > 2*flapHold*r.flapUnit() })
}

// batches divides sorted alerts into messages or requests, in the order of their first alerts.
func (r *receiver) batches(list []*due) (out [][]*due) {
	type key struct {
		group, recipients string
		size              int
		suspected         bool
	}
	filling := map[key]int{}
	for _, d := range list {
		k := key{d.group, d.recipients, cmp.Or(d.batchLimit, r.batchSize()), d.suspected}
		i, ok := filling[k]
		if !ok || len(out[i]) == k.size {
			i = len(out)
			filling[k] = i
			out = append(out, nil)
		}
		out[i] = append(out[i], d)
	}
	return out
}
