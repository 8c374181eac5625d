package telemetry

import (
	"encoding/json"
	"errors"
	"time"
)

// What those need who turn other formats into messages: PAYLOAD.md's rules for texts and times.

// TextValue is what a text stands for as the value of a sensor. Its kind is KindText for one that becomes
// a state or an attribute, KindNull for one that says that there is no value. unit is what stood behind the number.
func TextValue(sensor, text string) (v Value, unit string) {
	v, unit, means := roleOf(sensor).read([]byte(text))
	switch means {
	case meansNothing:
		return Value{Kind: KindNull}, ""
	case meansText:
		return Value{Kind: KindText}, ""
	}
	return v, unit
}

// TimeOf reads a time in JSON, a string or a number, as that under timestamp is read. zone is that of a
// time which names none; nil is UTC. Where the hour comes twice, the time nearest to now counts. known is
// false for a clock that was never set: before the year 2000.
func TimeOf(raw []byte, zone *time.Location, now int64) (t int64, known, ok bool) {
	var m Message
	if new(slowPath).time(raw, &m) != "" {
		return 0, false, false
	}
	t = m.Time
	if zone != nil && isLocal(raw) {
		t = localTime(t, zone, now)
	}
	return t, t >= clockBegin, true
}

// isLocal reports whether a time that can be read names no zone.
func isLocal(raw []byte) bool {
	if !isString(raw) {
		_, epoch := parseEpoch(raw)
		return !epoch
	}
	text := unquote(raw)
	if end, ok := number([]byte(text), 0); ok && end == len(text) {
		if t, ok := parseEpoch([]byte(text)); ok && t >= clockBegin {
			return false
		}
	}
	if m, ok := writtenMoment(text); ok {
		return !m.Zoned
	}
	_, zone := cutZone(text)
	return zone == ""
}

// localTime is the time at which clocks in zone show what clocks in UTC show at t.
func localTime(t int64, zone *time.Location, now int64) int64 {
	const day = 24 * 3600 * 1_000_000
	before, after := t-offsetAt(t-day, zone), t-offsetAt(t+day, zone)
	switch {
	case after+offsetAt(after, zone) != t: // also for the hour that is left out in spring
		return before
	case before+offsetAt(before, zone) != t:
		return after
	case max(after-now, now-after) < max(before-now, now-before):
		return after
	}
	return before
}

func offsetAt(t int64, zone *time.Location) int64 {
	_, seconds := time.UnixMicro(t).In(zone).Zone()
	return int64(seconds) * 1_000_000
}

// IsTimeName reports whether a key is one of those under which the time of a message is looked for.
func IsTimeName(key string) bool { return timeRank([]byte(key)) > 0 }

// CheckJSON returns a payload with null for bare words such as NaN and inf, which are no JSON but are
// written by Python and others, or says what is wrong with its syntax.
func CheckJSON(payload []byte) ([]byte, error) {
	text := replaceNaN(TrimTerminator(payload))
	if json.Valid(text) { // half the work of the next step, which is for its error
		return text, nil
	}
	if err := json.Unmarshal(text, new(json.RawMessage)); err != nil {
		return nil, errors.New("not JSON: " + syntaxReason(err))
	}
	return text, nil
}
