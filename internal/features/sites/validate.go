package sites

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// timeMax is the latest time that the scanner accepts: the end of 2262.
const timeMax = 9_246_182_400*1_000_000 - 1

// validator checks that the scanner could have produced a message. It skips the lists that equal the last valid ones.
type validator struct {
	keys       []string
	attributes []telemetry.Attribute
	sensors    []string // scratch
}

// check also sorts the attributes.
func (v *validator) check(m *telemetry.Message) error {
	if m.Time < 0 || m.Time > timeMax {
		return errors.New("the timestamp is not between 1970 and 2262")
	}
	if err := v.checkKeys(m.Readings); err != nil {
		return err
	}
	for _, r := range m.Readings {
		if telemetry.IsMarked(r.Sensor) && telemetry.ParseKey(r.Sensor).IsText && r.Value.Float64() != 1 {
			return fmt.Errorf("sensor %q has both a text and a number", telemetry.SensorOf(r.Sensor))
		}
	}
	return v.checkAttributes(m.Attributes)
}

func (v *validator) checkKeys(readings []telemetry.Reading) error {
	if slices.EqualFunc(v.keys, readings, func(key string, r telemetry.Reading) bool { return key == r.Sensor }) {
		return nil
	}
	v.keys, v.sensors = v.keys[:0], v.sensors[:0]
	for _, r := range readings {
		if !validKey(r.Sensor) {
			return fmt.Errorf("invalid sensor name, quality or text %.64q", r.Sensor)
		}
		v.sensors = append(v.sensors, telemetry.SensorOf(r.Sensor))
	}
	slices.Sort(v.sensors)
	for i := 1; i < len(v.sensors); i++ {
		if v.sensors[i] == v.sensors[i-1] {
			return fmt.Errorf("duplicate sensor %q", v.sensors[i])
		}
	}
	for _, r := range readings {
		v.keys = append(v.keys, r.Sensor)
	}
	return nil
}

func validKey(name string) bool {
	if len(name) > telemetry.KeyBytesMax {
		return false
	}
	k := telemetry.ParseKey(name)
	status, _ := telemetry.ParseStatus(string(k.Status))
	// Sensors and their texts have the syntax of attributes.
	return status == k.Status && k.String() == name && len(k.Text) <= telemetry.StateBytesMax &&
		telemetry.CheckAttributes([]telemetry.Attribute{{Key: k.Sensor, Value: k.Text}}) == nil
}

func (v *validator) checkAttributes(list []telemetry.Attribute) error {
	if slices.Equal(v.attributes, list) {
		return nil
	}
	for _, a := range list {
		if strings.HasPrefix(a.Key, telemetry.FleetPrefix) {
			return fmt.Errorf("only operators can set attribute %.64q", a.Key)
		}
		if len(a.Key)+len(a.Value) > telemetry.AttributeBytesMax {
			return fmt.Errorf("attribute %.64q exceeds %d bytes", a.Key, telemetry.AttributeBytesMax)
		}
	}
	slices.SortFunc(list, func(a, b telemetry.Attribute) int { return strings.Compare(a.Key, b.Key) })
	if err := telemetry.CheckAttributes(list); err != nil {
		return err
	}
	v.attributes = append(v.attributes[:0], list...)
	return nil
}

// textBytesMax is the length of the longest MQTT topic, and ample for a message.
const textBytesMax = 1024

// clip makes an agent's free text safe to store.
func clip(text string) string {
	return strings.ToValidUTF8(strings.ReplaceAll(text[:min(len(text), textBytesMax)], "\x00", "?"), "?")
}
