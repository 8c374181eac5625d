package readings

import (
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// A null object, a shorter list and an empty payload end the values below them. Each such value gets a row with
// telemetry.EndedSuffix, which takes the place of the null or the hint.

// endValuesBelow applies the nulls and the hints of a message, and returns the number of rows that it has added.
func (s *State) endValuesBelow(dev uint32, future bool, e *block.Entry, b *block.Block, p *Applied) (added uint32) {
	for n := e.Readings.From; n < e.Readings.To; n++ {
		r := b.Readings[n]
		if !s.scratch.marked(r.Sensor) || !p.Marks[n].Stored() {
			continue
		}
		k := s.scratch.keys[r.Sensor].Key
		if !k.IsHint() && (!k.IsAbsent() || s.numberSeries(dev, k.Sensor) != nil || s.States.Latest(dev, k.Sensor) != nil) {
			continue
		}
		var rows []telemetry.Reading
		isList := k.Status == telemetry.HintList || k.Status == telemetry.HintKeyedList
		if isList && s.scratch.observed && s.Observer.Reads(k.Sensor+telemetry.LengthSuffix) && !s.mentions(e, b, k.Sensor+telemetry.LengthSuffix) {
			rows = append(rows, telemetry.Reading{Sensor: k.Sensor + telemetry.LengthSuffix, Value: r.Value})
		}
		if !future {
			rows = s.endSensors(rows, dev, e, s.sensorsBeyond(dev, k, int(r.Value.Mantissa), e, b))
		}
		switch {
		case len(rows) > 0:
			s.replace(b, n, rows...)
			added += uint32(len(rows) - 1)
		case k.IsHint():
			p.Marks[n] = Dropped
		}
	}
	return added
}

// sensorsBeyond returns the sensors of a device that a null or a hint leaves no room for, sorted.
func (s *State) sensorsBeyond(dev uint32, k telemetry.Key, length int, e *block.Entry, b *block.Block) (names []string) {
	consider := func(name string) {
		rest, ok := cutParent(name, k.Sensor)
		element, _, _ := strings.Cut(rest, ".")
		element, _, _ = strings.Cut(element, "{")
		switch {
		case !ok:
			ok = name == k.Sensor && k.Status == telemetry.HintEnd
		case k.Status == telemetry.HintList:
			position, err := strconv.Atoi(element)
			ok = err == nil && position >= length
		default:
			isLength := k.Status == telemetry.HintKeyedList && "."+rest == telemetry.LengthSuffix
			ok = !isLength && !s.mentions(e, b, k.Sensor+"."+element)
		}
		if ok {
			names = append(names, name)
		}
	}
	for n := range s.devices.EachSeries(dev) {
		consider(s.devices.Name(s.devices.Series.Peek(n).Sensor))
	}
	texts := s.States.Of(dev)
	for i := range texts {
		consider(texts[i].Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// cutParent returns the part of a name after a parent and its dot.
func cutParent(name, parent string) (rest string, ok bool) {
	if len(name) <= len(parent) || name[len(parent)] != '.' || name[:len(parent)] != parent {
		return "", false
	}
	return name[len(parent)+1:], true
}

// mentions reports whether a message has a value of a sensor, or below it.
func (s *State) mentions(e *block.Entry, b *block.Block, sensor string) bool {
	return slices.ContainsFunc(b.ReadingsOf(e), func(r block.Reading) bool {
		rest, ok := strings.CutPrefix(b.Sensors[r.Sensor], sensor)
		if s.scratch.marked(r.Sensor) && s.scratch.keys[r.Sensor].IsEnded() {
			return false
		}
		return ok && (telemetry.SensorOf(rest) == "" || rest[0] == '.' || rest[0] == '{')
	})
}

// endSensors appends a row for each sensor that has had a value until now.
func (s *State) endSensors(rows []telemetry.Reading, dev uint32, e *block.Entry, sensors []string) []telemetry.Reading {
	for _, sensor := range sensors {
		if s.endValue(dev, sensor, e) {
			rows = append(rows, telemetry.Reading{Sensor: sensor + telemetry.EndedSuffix, Value: markedValue})
		}
		if s.scratch.observed && s.hasEnded(dev, sensor) && s.Observer.Ended(dev, e, sensor) {
			s.scratch.told = true
		}
	}
	return rows
}

// hasEnded reports whether an absence has followed the latest value of a sensor.
func (s *State) hasEnded(dev uint32, sensor string) bool {
	series, text := s.numberSeries(dev, sensor), s.States.Latest(dev, sensor)
	if series != nil && (text == nil || series.Time > text.Time) {
		return series.Absent()
	}
	return text != nil && text.Interrupted()
}

// onlyEnds reports whether a message has nothing but the ends of values.
func (s *State) onlyEnds(e *block.Entry, b *block.Block) bool {
	isOther := func(r block.Reading) bool { return s.scratch.keys[r.Sensor].Status != telemetry.HintEnd }
	return len(b.ReadingsOf(e)) > 0 && !slices.ContainsFunc(b.ReadingsOf(e), isOther)
}
