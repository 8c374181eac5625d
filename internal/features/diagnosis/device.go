package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// Recent is how long a problem counts after its last occurrence, and the lag of a sensor that is normal without a declared interval.
	Recent = time.Hour
	// perCauseMax bounds the reasons of one cause for one device.
	perCauseMax = 5
)

// Facts is what the cluster knows of an ID.
type Facts struct {
	ID       string
	Now      time.Time
	Device   *v1.Device     // nil if there is none
	Client   *v1.MQTTClient // nil without a session
	Trace    v1.Trace
	Reported []v1.Reason // from the samples and the quarantine
	// Holds has, for sensors with a declared interval, how long a reading stays current.
	Holds map[string]time.Duration
	// Incomplete says that some facts are missing, so that their absence proves nothing.
	Incomplete bool
}

// LastSeen returns 0 if the device has sent no telemetry.
func (f *Facts) LastSeen() v1.Time {
	if f.Device == nil || f.Device.Health == nil || f.Device.Health.LastSeen == nil {
		return 0
	}
	return *f.Device.Health.LastSeen
}

// Reasons returns the current problems: first those of messages, and then their effects.
func (f *Facts) Reasons() []v1.Reason {
	all := slices.Concat(f.Reported, f.ofTrace())
	all = slices.DeleteFunc(all, f.resolved)
	slices.SortStableFunc(all, Compare)
	all = append(all, f.ofDevice(all)...)
	counts := map[v1.Cause]int{}
	seen := map[[3]string]bool{}
	var out []v1.Reason
	for _, r := range all {
		key := [3]string{string(r.Cause), r.Topic, r.Sensor}
		if r.Mapping != nil { // one mapping settles all its topics
			key[1] = r.Mapping.Name
		}
		if !seen[key] && counts[r.Cause] < perCauseMax {
			seen[key] = true
			counts[r.Cause]++
			out = append(out, r)
		}
	}
	return out
}

// Compare puts the reasons with a suggested mapping first, and then the latest.
func Compare(a, b v1.Reason) int {
	switch {
	case a.Mapping != nil && b.Mapping == nil:
		return -1
	case a.Mapping == nil && b.Mapping != nil:
		return 1
	}
	return cmp.Or(cmp.Compare(b.Last, a.Last), cmp.Compare(a.ID, b.ID))
}

func (f *Facts) ofTrace() (out []v1.Reason) {
	for i := range f.Trace.Refusals {
		if r, ok := Refused(f.ID, &f.Trace.Refusals[i]); ok {
			out = append(out, r)
		}
	}
	if len(f.Trace.Messages) == 0 {
		return out
	}
	const commitMax = 5 * time.Second
	m := &f.Trace.Messages[0]
	switch {
	case m.Outcome == v1.TraceUnknown || m.Outcome == v1.TraceWaiting && f.age(m.Received) > commitMax:
		out = append(out, f.reason(v1.CauseNotStored, m.Received, "Its latest message was not committed.", "Check the cluster with `sluice status`."))
	case f.skew() > trace.ClockAheadMax:
		out = append(out, Clock(&trace.Sample{Sender: f.ID, Last: int64(m.Received), Skew: f.skew()}))
	case m.Outcome == v1.TraceDuplicate && m.Received.Time().Sub(f.LastSeen().Time()) > time.Minute:
		out = append(out, f.reason(v1.CauseNotStored, m.Received, "Its latest message repeats stored readings, or the device was deleted.", "Check that its timestamps advance."))
	}
	return out
}

// skew is that of the latest traced message, or 0.
func (f *Facts) skew() time.Duration {
	if m := f.Trace.Messages; len(m) > 0 && m[0].Time != nil {
		return m[0].Time.Time().Sub(m[0].Received.Time())
	}
	return 0
}

// resolved reports whether later events have overtaken a problem.
func (f *Facts) resolved(r v1.Reason) bool {
	switch r.Cause {
	case v1.CauseLoginRefused, v1.CauseDisconnected:
		return f.LastSeen() > r.Last || f.Client != nil && f.Client.Connected && f.Client.Since > r.Last
	case v1.CauseValueLost, v1.CauseIgnoredKey:
		return f.LastSeen().Time().Sub(r.Last.Time()) > Recent
	case v1.CauseWrongClock:
		return f.IsCurrent() && f.skew() <= trace.ClockAheadMax
	}
	return f.LastSeen().Time().Sub(r.Last.Time()) > Recent
}

// IsCurrent reports whether the newest reading has a timestamp near the receipt of the latest message.
func (f *Facts) IsCurrent() bool {
	newest := f.newest()
	return newest.Quality&telemetry.QualityClockUnset == 0 && f.LastSeen().Time().Sub(newest.Time.Time()) < trace.ClockBehindMax
}

func (f *Facts) newest() (newest v1.Reading) {
	if f.Device == nil {
		return newest
	}
	for _, r := range f.Device.AllLatest() {
		if r.Time > newest.Time && !slices.Contains(f.Device.Outputs, r.Sensor) {
			newest = r
		}
	}
	return newest
}

func (f *Facts) age(t v1.Time) time.Duration { return f.Now.Sub(t.Time()) }

func (f *Facts) reason(cause v1.Cause, last v1.Time, text, next string) v1.Reason {
	return v1.Reason{Cause: cause, ID: f.ID, Last: last, Text: text, Next: next}
}

// ofDevice returns what the state of the device adds to the known problems of its messages.
func (f *Facts) ofDevice(known []v1.Reason) []v1.Reason {
	state := ""
	if f.Device != nil && f.Device.Health != nil {
		state = f.Device.Health.State
	}
	seen := f.LastSeen()
	switch {
	case state == "suspended" || state == "retired":
		return []v1.Reason{f.reason(v1.CauseInactive, 0, "The device is "+state+".", "Put it back into service with `sluice device activate`.")}
	case f.newest().Time == 0 && (len(known) > 0 || f.Incomplete):
		return nil
	case seen == 0 && f.onlySubscribes():
		return nil
	case seen == 0:
		return []v1.Reason{f.absent()}
	case f.Device.Health.Silent || f.age(seen) > f.silenceMax():
		next := "Check its power and network. If it reports this rarely, declare the interval of its sensors."
		if f.Client != nil && f.Client.Connected {
			next = "It is still connected: check its firmware and its topic."
		}
		return []v1.Reason{f.reason(v1.CauseSilent, seen, "It has sent no telemetry for "+duration.Approximate(f.age(seen))+".", next)}
	case f.newest().Time == 0:
		return []v1.Reason{f.reason(v1.CauseNoTelemetry, seen, "Its messages have no current, good reading.",
			"Check that it sends values under `sensors`, and not null, a bad quality or a time in the future.")}
	}
	return f.ofSensors()
}

// silenceMax is the time after which the device's shard calls it silent.
func (f *Facts) silenceMax() time.Duration {
	return time.Duration(min(float64(f.Device.Health.SilentAfter), 1e9) * float64(time.Second))
}

// onlySubscribes reports whether the ID is that of a connected subscriber, which no operator has described as a device. A client
// that subscribes to a topic with its own ID waits for commands, and so is a device.
func (f *Facts) onlySubscribes() bool {
	return f.Client != nil && f.Client.Connected && f.Client.Subscriptions > 0 && (f.Device == nil || len(f.Device.Attributes) == 0) &&
		!slices.ContainsFunc(f.Client.Filters, func(s v1.MQTTSubscription) bool { return slices.Contains(strings.Split(s.Filter, "/"), f.ID) })
}

// absent describes an ID without telemetry.
func (f *Facts) absent() v1.Reason {
	if f.Client != nil {
		return f.reason(v1.CauseNoTelemetry, f.Client.Since, "A client with this ID has connected, but no telemetry is stored under it.",
			"Look up the device ID in its topic. Only `devices/ID/telemetry` and mapped topics are stored; other messages just reach subscribers.")
	}
	text := "This ID has never sent telemetry, has no session, and has had no recent rejection."
	if f.Device != nil {
		text = "The device is registered, but has never sent telemetry."
	}
	return f.reason(v1.CauseNeverConnected, 0, text,
		"Check the spelling of the ID, and the address, port and TLS settings on the device. `sluice trace` lists the problems of other IDs.")
}

func (f *Facts) ofSensors() (out []v1.Reason) {
	newest := f.newest().Time
	if m := f.Trace.Messages; len(m) > 0 && f.skew() <= trace.ClockAheadMax && (m[0].Outcome == v1.TraceStored || m[0].Outcome == v1.TraceCommitted) {
		newest = max(newest, *cmp.Or(m[0].Time, &m[0].Received)) // all its values may be null
	}
	for _, r := range f.Device.AllLatest() {
		lag := newest.Time().Sub(r.Time.Time())
		hold, declared := f.Holds[r.Sensor]
		periodic := r.Quality&(telemetry.QualityBool|telemetry.QualityText) == 0 && !slices.Contains(f.Device.Outputs, r.Sensor)
		var found v1.Reason
		switch {
		case declared && lag > hold || !declared && periodic && lag > Recent:
			found = f.reason(v1.CauseStaleSensor, r.Time,
				fmt.Sprintf("The sensor %s has had no good reading for %s, although the device reports.", r.Sensor, duration.Approximate(lag)),
				"Check the probe, and whether the field was renamed. If it reports this rarely, declare its interval.")
		default:
			continue
		}
		found.Sensor = r.Sensor
		out = append(out, found)
	}
	return out
}
