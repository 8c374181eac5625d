package attributes

import (
	"fmt"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// The units of sensors have their own limit, so that a large meter keeps all of them.
const (
	unitsMax     = telemetry.SensorsMax
	unitBytesMax = 32
)

func isUnit(key, value string) bool {
	return len(value) <= unitBytesMax && strings.HasSuffix(key, ".unit")
}

// hasRoom reports whether a device can have one more attribute.
func (s *State) hasRoom(level uint32, l *list, key, value string) bool {
	if len(l.of) < most || replaysWithoutUnitLimit(level) || len(l.of) >= most+unitsMax {
		return len(l.of) < most
	}
	units := 0
	for _, a := range l.of {
		if isUnit(s.devices.Name(a.key), a.value) {
			units++
		}
	}
	return isUnit(key, value) && units < unitsMax || len(l.of)-min(units, unitsMax) < most
}

// checkWithUnits is telemetry.CheckAttributes with the allowance for units.
func checkWithUnits(sorted []telemetry.Attribute) error {
	var others []telemetry.Attribute
	for i, a := range sorted {
		if !isUnit(a.Key, a.Value) || i-len(others) == unitsMax {
			others = append(others, a)
		} else if i+1 < len(sorted) && sorted[i+1].Key == a.Key || i > 0 && sorted[i-1].Key == a.Key {
			return fmt.Errorf("duplicate attribute %q", a.Key)
		} else if err := telemetry.CheckAttributes(sorted[i : i+1]); err != nil {
			return err
		}
	}
	return telemetry.CheckAttributes(others)
}
