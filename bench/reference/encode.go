package reference

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"time"
)

// Arrivals yields the history of all devices in order of arrival.
func (f Fleet) Arrivals() iter.Seq2[*Device, *Message] {
	type arrival struct {
		at              int64
		device, message int
	}
	var all []arrival
	for i, d := range f {
		for n, m := range d.History {
			all = append(all, arrival{m.Arrival, i, n})
		}
	}
	slices.SortFunc(all, func(a, b arrival) int {
		return cmp.Or(cmp.Compare(a.at, b.at), a.device-b.device, a.message-b.message)
	})
	return func(yield func(*Device, *Message) bool) {
		for _, a := range all {
			if d := f[a.device]; !yield(d, &d.History[a.message]) {
				return
			}
		}
	}
}

// AppendJSON appends a message without tags as one line.
func (d *Device) AppendJSON(b []byte, m *Message) []byte {
	return d.appendJSON(b, m.Time, m.Site, m.Readings)
}

// AppendLive appends a message of the present as one line of JSON.
func (d *Device) AppendLive(b []byte, now time.Time) []byte {
	timestamp := now.UnixMicro()
	if d.UnsetClock {
		timestamp = 1 + now.UnixMilli()%(Day*1000)
	}
	return d.appendJSON(b, timestamp, d.Site, d.Live)
}

func (d *Device) appendJSON(b []byte, timestamp int64, site string, readings []Reading) []byte {
	b = fmt.Appendf(b, `{"device_id":"%s","timestamp":%d,"metadata":{"site":"%s","model":"%s"},"sensors":{`, d.ID, timestamp, site, d.Model)
	var quality []byte
	for _, r := range readings {
		b = append(b, `"`+r.Sensor+`":`...)
		if r.Boolean {
			b = strconv.AppendBool(b, r.Value != 0)
		} else {
			b = strconv.AppendFloat(b, r.Value, 'f', -1, 64)
		}
		b = append(b, ',')
		if r.Bad {
			quality = fmt.Appendf(quality, `,%q:"bad"`, r.Sensor)
		}
	}
	b[len(b)-1] = '}'
	if quality != nil {
		b = fmt.Appendf(b, `,"quality":{%s}`, quality[1:])
	}
	if d.Imported {
		b = append(b, `,"backfill":true`...)
	}
	return append(b, "}\n"...)
}

// AppendLines appends a message with tags in InfluxDB line protocol, with times in seconds.
func (d *Device) AppendLines(b []byte, m *Message) []byte {
	for _, r := range m.Readings {
		b = fmt.Appendf(b, "%s,device_id=%s,%s value=%g %d\n", r.Sensor, d.ID, m.Tags, r.Value, m.Time)
	}
	return b
}
