package scoring

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/telemetry"
)

// findLabels collects the texts of the outputs, and checks that they can be stored as states.
func (m *Model) findLabels() error {
	for column, name := range m.Spec.Outputs {
		if name == Discard {
			continue
		}
		labels := m.graph.Labels(column)
		for _, label := range labels {
			if len(label) > telemetry.StateBytesMax || !utf8.ValidString(label) || strings.ContainsFunc(label, unicode.IsControl) {
				return fmt.Errorf("invalid label %.80q of output %s: use up to %d bytes of UTF-8 without control characters", label, name, telemetry.StateBytesMax)
			}
		}
		m.labels = append(m.labels, labels)
	}
	return nil
}

// Label returns the text for which a value of an output stands, such as the name of a class. It reports false for a number.
func (m *Model) Label(output int, value float64) (string, bool) {
	if output < len(m.labels) && value >= 0 && value < float64(len(m.labels[output])) {
		return m.labels[output][int(value)], true
	}
	return "", false
}

// Reading converts a finite value of an output of the named model.
func (m *Model) Reading(name string, output int, value float64) telemetry.Reading {
	key := telemetry.Key{Sensor: Series(name, m.Outputs[output])}
	if key.Text, key.IsText = m.Label(output, value); key.IsText {
		return telemetry.Reading{Sensor: key.String(), Value: telemetry.Value{Kind: telemetry.KindInt64, Mantissa: 1}}
	}
	return telemetry.Reading{Sensor: key.Sensor, Value: telemetry.FloatValue(value)}
}
