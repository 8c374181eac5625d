package anomaly

import "slices"

// AlertKey identifies an open alert among those of its device. A later alert has a larger key, and the key
// of an alert that has ended can be used again. 0 is no alert.
type AlertKey uint32

// The keys of the alerts that are open when a device first has a message at feature level 22.
const (
	KeyOfEarlier AlertKey = 1
	KeyOfLatest  AlertKey = 2
)

// AlertChange says that a message has opened, updated or closed an alert.
type AlertChange struct {
	Key        AlertKey
	Transition Transition
	End        End // if it has closed

	// Score and Evidence describe an opening or an update.
	Score    float32
	Evidence Evidence
}

// Changes returns the changes that the message has made to the alerts of its device, in the order in which they apply. They are
// valid until the next message. Below feature level 22 there are none.
//
// A device has an alert for each of its faults. DeviceVerdict.Alert and DeviceVerdict.Earlier present these as at most two.
func (r *Row) Changes() []AlertChange { return r.changes }

// Tracked reports whether the open alerts of the device have keys.
func (w *Incident) Tracked() bool { return w.is(reportedTracked) }

// appendKeys appends the keys of the open alerts, and sorts the result.
func appendKeys(keys []AlertKey, sensors []Sensor) []AlertKey {
	for _, p := range everyDeparture(sensors) {
		if p.key != 0 && !slices.Contains(keys, p.key) {
			keys = append(keys, p.key)
		}
	}
	slices.Sort(keys)
	return keys
}

// presented returns the alerts that DeviceVerdict presents as the latest one, or as the earlier one.
func (w *Incident) presented(sensors []Sensor, earlier bool) []AlertKey {
	keys := appendKeys(nil, sensors)
	first := min(int(bit(w.is(reportedPair))), len(keys))
	if earlier {
		return keys[:first]
	}
	return keys[first:]
}

// present expresses changes as transitions of two alerts. If paired is set, the oldest alert is the earlier one. All others together
// are the latest. before has the keys that were open. It returns the next value of paired.
func (v *DeviceVerdict) present(before []AlertKey, changes []AlertChange, paired bool) bool {
	paired = paired && len(before) > 1
	latest := len(before) - int(bit(paired))
	remaining := latest
	end := EndReplaced
	for _, c := range changes {
		earlier := paired && c.Key == before[0]
		switch {
		case c.Transition == Opened:
			v.Alert = Opened
		case c.Transition == Closed && earlier:
			v.Earlier = Closed
			v.EarlierEnd = c.End
		case c.Transition == Closed:
			end = c.End
			remaining--
		case v.Alert == None && (!earlier || c.Score >= criticalScore):
			v.Alert = Updated
		}
	}
	switch {
	case v.Alert == Opened && len(before) == 1 && remaining == 1:
		v.Earlier = Opened
		return true
	case v.Alert == Opened && remaining > 0:
		v.End = EndReplaced
	case v.Alert == Opened && latest > 0:
		v.End = end
	case latest > 0 && remaining == 0:
		v.Alert = Closed
		v.End = end
		return false
	}
	return paired && v.Earlier != Closed
}
