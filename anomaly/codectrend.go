package anomaly

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
)

// AppendTrend appends the serialised t to dst, 56 bytes. They name no version: whoever stores them does.
func AppendTrend(dst []byte, t *Trend) []byte {
	dst = append(dst, make([]byte, packedBytes)...)
	at := len(dst) - packedBytes
	c := packedCoder{b: (*[packedBytes]byte)(dst[at:])}
	c.walkTrend(t)
	return dst[:at+trendBytes]
}

const trendBytes = 56

// DecodeTrend reads one Trend from the front of b and returns the rest; it refuses what DecodeState refuses.
func DecodeTrend(b []byte, t *Trend) (rest []byte, err error) {
	if len(b) < trendBytes {
		return nil, fmt.Errorf("%w: trend ends after %d bytes", ErrState, len(b))
	}
	var got Trend
	c := packedCoder{b: new([packedBytes]byte), decode: true}
	copy(c.b[:], b[:trendBytes])
	c.walkTrend(&got)
	if err := got.Validate(); err != nil {
		return nil, err
	}
	*t = got
	return b[trendBytes:], nil
}

func (c *packedCoder) walkTrend(t *Trend) {
	for _, f := range [...]*float32{&t.span, &t.sum, &t.squares, &t.mean, &t.scale} {
		c.f32(f)
	}
	c.i16s(t.related[:])
	c.u16(&t.age)
	c.u16(&t.flags)
	c.i16s(t.means[:])
	for j := range t.bands {
		for _, s := range [...]*step{&t.bands[j].lo, &t.bands[j].hi, &t.bands[j].peak} {
			u := uint8(*s)
			if c.u8(&u); c.decode {
				*s = step(u)
			}
		}
	}
	for _, u := range [...]*uint8{&t.still, &t.busy, &t.longest[0], &t.longest[1], &t.credit, &t.place} {
		c.u8(u)
	}
}

func (c *packedCoder) i16s(v []int16) {
	for i := range v {
		u := uint16(v[i])
		if c.u16(&u); c.decode {
			v[i] = int16(u)
		}
	}
}

// AppendDeviceTrend appends the serialised w to dst, without a version.
func AppendDeviceTrend(dst []byte, w *DeviceTrend) []byte {
	e, state := encoder{dst: dst}, *w // copies, because encoding writes back what it has read
	walkDeviceTrend(&e, &state)
	for _, h := range w.holds {
		held := h != nil
		if e.flag(&held); held {
			state := *h
			walkHold(&e, &state)
			e.dst = AppendPacked(e.dst, h.before)
		}
	}
	return e.dst
}

// DecodeDeviceTrend reads one DeviceTrend from the front of b and returns the rest; it refuses what DecodeState refuses.
func DecodeDeviceTrend(b []byte, w *DeviceTrend) (rest []byte, err error) {
	var got DeviceTrend
	d := decoder{src: b}
	walkDeviceTrend(&d, &got)
	for i := range got.holds {
		var held bool
		if d.flag(&held); !held {
			continue
		}
		got.holds[i] = &hold{before: new(Packed)}
		walkHold(&d, got.holds[i])
		if d.src, err = DecodePacked(d.src, got.holds[i].before); err != nil {
			return nil, err
		}
	}
	if d.bad != "" {
		return nil, fmt.Errorf("%w: %s at byte %d of device trend", ErrState, d.bad, len(b)-len(d.src))
	}
	*w = got
	return d.src, nil
}

func walkDeviceTrend[C coder](c C, w *DeviceTrend) {
	since := uint32(w.earlierSince)
	c.i64(&w.start)
	c.i64(&w.since)
	c.u32(&since)
	w.earlierSince = int32(since)
	c.u16(&w.top)
	c.u16(&w.flags)
}

func walkHold[C coder](c C, h *hold) {
	c.f32(&h.short)
	c.f32(&h.spread)
	c.f32(&h.told)
	c.u16(&h.away)
	c.u16(&h.calm)
}

// These stand in the place of the version of a DeviceState.
const (
	monitorConverted = 0x40
	monitorCandidate = 0x41 // precedes each candidate, and the monitor follows those
	monitorDeparture = 0x42 // likewise, after the candidates
	monitorRanges    = 0x43 // after the departures: each series ends with its range
)

// AppendMonitor appends the serialised m to dst, without a version.
func AppendMonitor(dst []byte, m *Monitor) []byte {
	for _, id := range m.candidates.IDs() {
		dst = m.candidates.Append(append(dst, monitorCandidate), id)
	}
	for _, id := range m.departures.IDs() {
		dst = m.departures.Append(append(dst, monitorDeparture), id)
	}
	ranges := slices.ContainsFunc(m.order, func(n uint32) bool { return m.series[n].learned != Range{} })
	if ranges {
		dst = append(dst, monitorRanges)
	}
	if device := m.device; m.converted {
		dst = AppendIncident(append(dst, monitorConverted), &m.incident)
	} else {
		dst = AppendDeviceTrend(AppendDevice(dst, &device), &m.trend)
	}
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(m.order)))
	for _, n := range m.order {
		e, newest := encoder{dst: dst}, m.series[n].newest
		e.u32(&n)
		e.i64(&newest.Time)
		e.f64(&newest.Value)
		if m.converted {
			dst = AppendSeries(e.dst, &m.series[n].series)
		} else {
			dst = AppendPacked(e.dst, &m.series[n].packed)
		}
		dst = AppendTrend(dst, &m.series[n].trend)
		if ranges {
			dst = AppendRange(dst, &m.series[n].learned)
		}
	}
	return dst
}

// DecodeMonitor reads one Monitor, whose sensors have numbers below sensors, from the front of b and returns the rest; it refuses
// what DecodeState refuses.
func DecodeMonitor(b []byte, m *Monitor, sensors int) (rest []byte, err error) {
	var got Monitor
	for len(b) > 0 && b[0] == monitorCandidate {
		if b, err = got.candidates.Decode(b[1:], uint32(sensors)); err != nil {
			return nil, err
		}
	}
	for len(b) > 0 && b[0] == monitorDeparture {
		if b, err = got.departures.Decode(b[1:], uint32(sensors)); err != nil {
			return nil, err
		}
	}
	b, ranges := bytes.CutPrefix(b, []byte{monitorRanges})
	if got.converted = len(b) > 0 && b[0] == monitorConverted; got.converted {
		b, err = DecodeIncident(b[1:], &got.incident)
	} else if b, err = DecodeDevice(b, &got.device); err == nil {
		b, err = DecodeDeviceTrend(b, &got.trend)
	}
	if err != nil {
		return nil, err
	}
	d := decoder{src: b}
	var count uint32
	for d.u32(&count); count > 0 && d.bad == ""; count-- {
		var n uint32
		var newest Newest
		d.u32(&n)
		d.i64(&newest.Time)
		d.f64(&newest.Value)
		if d.bad != "" || int64(n) >= int64(sensors) || !got.admit(n) {
			return nil, fmt.Errorf("%w: invalid sensor %d of monitor", ErrState, n)
		}
		s := &got.series[n]
		s.newest = newest
		if got.converted {
			d.src, err = DecodeSeries(d.src, &s.series)
		} else {
			d.src, err = DecodePacked(d.src, &s.packed)
		}
		if err != nil {
			return nil, err
		}
		d.src, err = DecodeTrend(d.src, &s.trend)
		if err == nil && ranges {
			d.src, err = DecodeRange(d.src, &s.learned)
		}
		if err != nil {
			return nil, err
		}
	}
	if d.bad != "" {
		return nil, fmt.Errorf("%w: monitor: %s", ErrState, d.bad)
	}
	*m = got
	return d.src, nil
}
