package stamp

import (
	"cmp"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// mark prepares text states, bad values, history and unset clocks for the log.
func (s *Stamper) mark(pub *telemetry.Publish, msgs []telemetry.Message) {
	needed := false
	for i := range msgs {
		m := &msgs[i]
		s.uptimes.follow(m)
		needed = needed || len(m.Marked) > 0 || m.Backfill != telemetry.Live || m.HasUptime()
	}
	if !needed {
		return
	}
	for i := range msgs {
		msgs[i].Readings = append(msgs[i].Readings, msgs[i].Marked...)
	}
	if !strings.HasPrefix(pub.Client, telemetry.ImportClientPrefix) {
		s.placeUptimes(pub, msgs)
	}
}

// lookBackMax is a day. It limits the error for a device that counts milliseconds, which are read as seconds.
const lookBackMax = 24 * 3600 * 1_000_000

// placeUptimes replaces times since boot. A device's last message in the publish gets the receive time, and earlier ones
// keep their distance from it. The length of a reboot between two messages is unknown, so only their order is kept.
func (s *Stamper) placeUptimes(pub *telemetry.Publish, msgs []telemetry.Message) {
	type anchor struct{ uptime, time int64 }
	following := map[string]anchor{}
	for i := len(msgs) - 1; i >= 0; i-- {
		m := &msgs[i]
		if !m.HasUptime() {
			continue
		}
		uptime := m.Time
		switch next, ok := following[m.Device]; {
		case !ok:
			m.Received = s.timeOf(pub, m.Received)
			m.Time = m.Received
		case next.uptime < uptime || next.time-(next.uptime-uptime) < m.Received-lookBackMax:
			m.Time = next.time - 1
		default: // equal uptimes may belong to two boots, so they get different times too
			m.Time = next.time - max(next.uptime-uptime, 1)
		}
		m.NoTime, m.ClockUnset = true, true
		m.Note = cmp.Or(m.Note, `timestamp is before 2000, so the receive time is used: add "backfill": true if it is correct`)
		following[m.Device] = anchor{uptime, m.Time}
	}
}
