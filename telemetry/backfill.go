package telemetry

import "strings"

// Backfill distinguishes imported history from live data. The time of history is stored as given, even near 1970.
type Backfill uint8

// The values of a payload's "backfill" key.
const (
	Live           Backfill = iota
	BackfillQuiet           // true: it causes no notifications
	BackfillNotify          // "notify"
)

// ImportClientPrefix begins the MQTT client IDs of `sluice import`. Its messages are history even without the "backfill"
// key, which earlier releases do not send.
const ImportClientPrefix = "import-"

// JSON returns the value of the "backfill" key.
func (b Backfill) JSON() string { return [...]string{"false", "true", `"notify"`}[b] }

func parseBackfill(raw []byte) Backfill {
	switch string(raw) {
	case BackfillQuiet.JSON():
		return BackfillQuiet
	case BackfillNotify.JSON():
		return BackfillNotify
	}
	return Live
}

// UptimeMax is 1973-01-01, three years of uptime. An earlier time counts from the device's boot.
const UptimeMax = 94_694_400 * 1_000_000

// UnsetClockMax is 2000-01-01. An earlier time in a live message comes from a clock that was never set, or from a counter of milliseconds.
const UnsetClockMax = 946_684_800 * 1_000_000

// HasUptime reports whether the message comes from a live device whose clock is not set.
func (m *Message) HasUptime() bool {
	return m.Time < UnsetClockMax && m.Received >= clockBegin && !m.NoTime && m.Backfill == Live && m.Reason == ""
}

// localUptime reads the time of a live device that counts from 1970 in a zone east of Greenwich, and so before the epoch.
func localUptime(raw []byte, m *Message) (ok bool) {
	local, zone, found := strings.Cut(unquote(raw), "+")
	if _, valid := parseZone([]byte("+" + zone)); found && valid && m.Backfill == Live && strings.HasPrefix(local, "1970-01-01") {
		m.Time, ok = parseMoment(local)
	}
	return ok
}
