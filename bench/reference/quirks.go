package reference

import "slices"

// quirk makes a device untidy, usually from its nth message. At least three messages precede that one, and five follow it.
type quirk func(d *Device, n int)

// quirks are assigned to the devices of each model in turn.
var quirks = [...][]quirk{
	nil,
	{bootsInYear2000},
	{jumpsToFuture},
	{setsClockBack},
	{losesClock},
	{repeatsTimestamp},
	{sendsBacklog},
	{resends},
	{counterDips},
	{counterResets},
	{reportsBadQuality},
	{hasOutage},
	{moves},
	{retires},
	{moves, sendsBacklog},
	{counterResets, counterDips, reportsBadQuality, sendsBacklog},
}

func bootsInYear2000(d *Device, _ int) {
	const year2000 = 946_684_800
	d.History[0].Time += year2000 - Start
}

func jumpsToFuture(d *Device, n int) { d.History[n].Time += 70 * 365 * Day }

// setsClockBack dates a message before its predecessor.
func setsClockBack(d *Device, n int) {
	for i := n; i < len(d.History); i++ {
		d.History[i].Time -= interval + Hour
	}
}

func losesClock(d *Device, _ int) { d.UnsetClock = true }

// repeatsTimestamp follows two messages with another value for the same time: one immediately, and one much later.
func repeatsTimestamp(d *Device, n int) {
	for i, delay := range []int64{0, Day} {
		m := d.History[n+i]
		m.Arrival += delay
		m.Readings = slices.Clone(m.Readings)
		if r := &m.Readings[0]; r.Boolean {
			r.Value = 1 - r.Value
		} else {
			*r = number(r.Sensor, r.Value-0.25)
		}
		d.History = append(d.History, m)
	}
}

func sendsBacklog(d *Device, n int) {
	for i := range 4 {
		d.History[n+i].Arrival = End
	}
}

func resends(d *Device, n int) {
	m := d.History[n]
	m.Arrival = End
	d.History = append(d.History, m)
}

func counterDips(d *Device, n int) {
	if d.Model == "meter" {
		d.History[n].Readings[1] = number("kwh", d.History[n-1].Readings[1].Value-0.1)
	}
}

func counterResets(d *Device, n int) {
	if d.Model != "meter" {
		return
	}
	lost := d.History[n-1].Readings[1].Value
	for _, m := range d.History[n:] {
		m.Readings[1] = number("kwh", m.Readings[1].Value-lost)
	}
}

func reportsBadQuality(d *Device, n int) {
	for _, m := range d.History[n : n+2] {
		for i := range m.Readings {
			m.Readings[i].Value = 0
			m.Readings[i].Bad = true
		}
	}
}

func hasOutage(d *Device, n int) { d.History = slices.Delete(d.History, n, n+4) }

func moves(d *Device, n int) {
	d.Site = sites[(slices.Index(sites[:], d.Site)+1)%len(sites)]
	for i := n; i < len(d.History); i++ {
		d.History[i].Site = d.Site
	}
}

func retires(d *Device, n int) {
	d.History = d.History[:n]
	d.Retired = true
	d.Live = nil
}
