package stamp

import (
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/telemetry"
)

// AddChanges keeps the absences of values, and the order of readings with one timestamp. Stamp includes it, except for an agent.
func AddChanges(pub *telemetry.Publish, msgs []telemetry.Message) {
	markAbsent(msgs)
	keepOrder(pub, msgs)
}

// markAbsent adds a reading for each sensor that has no value.
func markAbsent(msgs []telemetry.Message) {
	for i := range msgs {
		m := &msgs[i]
		for _, sensor := range m.Absent {
			if len(m.Readings) < telemetry.SensorsMax {
				value := telemetry.Value{Kind: telemetry.KindInt64, Mantissa: 1}
				m.Readings = append(m.Readings, telemetry.Reading{Sensor: sensor + telemetry.AbsentSuffix, Value: value})
			}
		}
	}
}

// keepOrder applies telemetry.Order. An import is exempt, because its batches depend on its options.
func keepOrder(pub *telemetry.Publish, msgs []telemetry.Message) {
	switch {
	case strings.HasPrefix(pub.Client, telemetry.ImportClientPrefix):
	case pub.Order != nil:
		pub.Order.Keep(msgs)
	case len(msgs) >= returnMessages && mayReturn(msgs):
		new(telemetry.Order).Keep(msgs)
	}
}

// returnMessages are needed for a value to change and return.
const returnMessages = 3

// mayReturn reports whether enough messages may have the same device and time. It spares the batches of gateways a map.
func mayReturn(msgs []telemetry.Message) bool {
	const slots = 4093 // prime, so that regular times spread
	var counts [slots]uint8
	for i := range msgs {
		slot := (xxhash.Sum64String(msgs[i].Device) + uint64(msgs[i].Time)) % slots
		counts[slot]++
		if counts[slot] == returnMessages {
			return true
		}
	}
	return false
}
