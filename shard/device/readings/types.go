package readings

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/states"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// A node judges each string alone. The shard corrects that judgement by the declaration of the series, or else by its earlier values.

// DataType says whether a series has numbers or texts.
type DataType string

// The data types. Without one, a series keeps the type of its first value.
const (
	Numbers DataType = "number"
	Texts   DataType = "text"
)

// paddedDigitsMax tells a measurement of fixed width, such as 0600, from an identifier with leading zeros.
const paddedDigitsMax = 5

// isPlaceholder reports whether a text stands for no value in series of any type.
func isPlaceholder(text string) bool {
	return slices.ContainsFunc([]string{"", "-", "--", "n/a", "na", "none", "unknown"}, func(p string) bool { return strings.EqualFold(p, text) })
}

func isShortNumber(text string) bool {
	unsigned := strings.TrimLeft(text, "+-")
	return len(unsigned) <= paddedDigitsMax && unsigned != "" && strings.Trim(unsigned, "0123456789") == ""
}

func (s *State) declaredType(dev uint32, sensor string) DataType {
	if !s.scratch.typed {
		return ""
	}
	return s.Declarations.DataType(dev, sensor)
}

// numberSeries returns the series of a sensor that has had a number or a Boolean, or nil.
func (s *State) numberSeries(dev uint32, sensor string) *device.Series {
	if n := s.devices.FindSeries(dev, sensor); n != device.None && s.devices.Series.Peek(n).Known {
		return s.devices.Series.Peek(n)
	}
	return nil
}

func isBoolean(series *device.Series) bool { return series.Quality&telemetry.QualityBool != 0 }

// keepTypes converts the new readings of a message that lack the type of their series.
func (s *State) keepTypes(dev uint32, e *block.Entry, b *block.Block, p *Applied) {
	if e.Derived {
		return
	}
	for n := e.Readings.From; n < e.Readings.To; n++ {
		switch sensor := b.Readings[n].Sensor; {
		case !p.Marks[n].Stored():
		case s.scratch.marked(sensor):
			if k := s.scratch.keys[sensor].Key; k.Status == telemetry.StatusGood {
				s.fitText(dev, b, n, k)
			}
		case s.declaredType(dev, b.Sensors[sensor]) == Texts:
			s.toText(b, n, s.formOf(int(n-e.Readings.From)))
		}
	}
	if s.States.Of(dev) == nil {
		return
	}
	for _, hint := range s.scratch.spellings {
		for position := range telemetry.SpelledPositions(hint.Value) {
			if n := e.Readings.From + uint32(position); n < e.Readings.To && p.Marks[n].Stored() && !s.scratch.marked(b.Readings[n].Sensor) {
				s.fitString(dev, b, n, s.scratch.keys[hint.Sensor].Text)
			}
		}
	}
}

// formOf returns the spelling of the reading at a position of the current message, or "" if it was no string.
func (s *State) formOf(position int) string {
	for _, hint := range s.scratch.spellings {
		if slices.Contains(slices.Collect(telemetry.SpelledPositions(hint.Value)), position) {
			return s.scratch.keys[hint.Sensor].Text
		}
	}
	return ""
}

func (s *State) toText(b *block.Block, n uint32, form string) {
	r := b.Readings[n]
	text := telemetry.Key{Sensor: b.Sensors[r.Sensor], IsText: true, Text: telemetry.Spelled(form, r.Value)}
	s.replace(b, n, telemetry.Reading{Sensor: text.String(), Value: markedValue})
}

// fitText makes a number of a text in a series of numbers. A text that is none stays a text, and is reported.
func (s *State) fitText(dev uint32, b *block.Block, n uint32, k telemetry.Key) {
	declared := s.declaredType(dev, k.Sensor)
	series := s.numberSeries(dev, k.Sensor)
	if declared == Texts || declared == "" && series == nil || isPlaceholder(k.Text) {
		return
	}
	value, isNumber := telemetry.NumberIn(k.Text)
	switch {
	case declared == "" && isBoolean(series):
		if s.States.Latest(dev, k.Sensor) == nil {
			s.misfit(dev, "sensor %q was taken for a switch, so its values before %q are not stored as texts", k.Sensor, k.Text)
		}
	case isNumber && (declared == Numbers || isShortNumber(k.Text)):
		s.replace(b, n, telemetry.Reading{Sensor: k.Sensor, Value: value})
	default:
		s.misfit(dev, "sensor %q has numbers, but %q is not stored as one", k.Sensor, k.Text)
	}
}

// fitString keeps the text of a string that looks like a number or a Boolean, in a series of texts.
func (s *State) fitString(dev uint32, b *block.Block, n uint32, form string) {
	sensor, value := b.Sensors[b.Readings[n].Sensor], b.Readings[n].Value
	texts := s.States.Latest(dev, sensor)
	if texts == nil || s.declaredType(dev, sensor) != "" {
		return
	}
	if series := s.numberSeries(dev, sensor); series != nil && (!isBoolean(series) || !hasWords(texts)) {
		return
	}
	text := telemetry.Spelled(form, value)
	switch {
	case value.Kind == telemetry.KindBool && hasWords(texts):
	case isPlaceholder(texts.Text), isPadded(texts.Text) && isShortNumber(text):
		return
	case !texts.HasChanged():
		s.misfit(dev, "sensor %q began with a text, so %q is not stored as a number", sensor, text)
	}
	s.toText(b, n, form)
}

// hasWords reports whether a sensor has had a text other than a placeholder.
func hasWords(texts *states.Sensor) bool { return texts.HasChanged() || !isPlaceholder(texts.Text) }

func isPadded(text string) bool {
	return isShortNumber(text) && len(text) > 1 && strings.ContainsRune("0+-", rune(text[0]))
}

// checkNewSeries reports the first number of a sensor that has had texts. series are those of the current message.
func (s *State) checkNewSeries(dev uint32, series []uint32) {
	if s.States.Of(dev) == nil || replaysWithoutHints(s.level) {
		return
	}
	for _, n := range series {
		if n == device.None || s.devices.Series.Peek(n).Known {
			continue
		}
		sensor := s.devices.Name(s.devices.Series.Peek(n).Sensor)
		if texts := s.States.Latest(dev, sensor); texts != nil && !isPlaceholder(texts.Text) && s.declaredType(dev, sensor) == "" {
			s.misfit(dev, "sensor %q now has numbers, but earlier values such as %q are not stored as numbers", sensor, texts.Text)
		}
	}
}

func (s *State) misfit(dev uint32, format, sensor, text string) {
	if s.scratch.loss == nil {
		reason := fmt.Sprintf(format, sensor, text) + ": declare its data_type"
		s.scratch.loss = &Loss{Misfit: reason, Device: s.devices.Devices.Peek(dev).ID}
	}
}
