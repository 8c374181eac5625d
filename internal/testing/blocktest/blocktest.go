package blocktest

import (
	"fmt"
	"math"
	"sync"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// Second in microseconds.
const Second = 1_000_000

// Epoch is where the devices of these tests begin to measure: the year 2026.
const Epoch = int64(1_767_225_600) * Second

// Sensors are the names of the values of Message, in their order.
var Sensors = [...]string{"temperature", "humidity", "pressure", "battery", "co2", "light"}

// TB is the part of testing.TB that rapid.T has too.
type TB interface {
	Helper()
	Fatal(...any)
	Fatalf(string, ...any)
}

// Message is a message with a value for each of the first Sensors.
func Message(device string, t int64, values ...float64) telemetry.Message {
	m := telemetry.Message{Device: device, Time: t, Received: t + 5_000}
	for i, v := range values {
		m.Readings = append(m.Readings, telemetry.Reading{Sensor: Sensors[i], Value: telemetry.FloatValue(v)})
	}
	return m
}

// Typical is the i-th message, one a second, of one of many devices: four decimal
// readings and two attributes.
func Typical(device, i int) telemetry.Message {
	t := Epoch + int64(i)*Second
	dec := func(m int64, scale uint8) telemetry.Value {
		return telemetry.Value{Kind: telemetry.KindDecimal, Mantissa: m + int64(i*7919+device)%50, Scale: scale}
	}
	return telemetry.Message{
		Device: fmt.Sprintf("sensor-%04d", device), Time: t, Received: t + 40_000,
		Readings: []telemetry.Reading{
			{Sensor: "temperature", Value: dec(2152, 2)}, {Sensor: "humidity", Value: dec(481, 1)},
			{Sensor: "pressure", Value: dec(10132, 1)}, {Sensor: "battery", Value: dec(935, 1)},
		},
		Attributes: []telemetry.Attribute{{Key: "firmware_version", Value: "1.2.3"}, {Key: "signal_strength", Value: "-61"}},
	}
}

// All asks for everything that a device has ever said.
func All(device string) store.Query {
	return store.Query{Device: device, From: math.MinInt64, To: math.MaxInt64, Limit: 1_000_000}
}

var builders = sync.Pool{New: func() any { return block.NewBuilder() }}

// Encode makes a block.
func Encode(tb TB, h block.Header, ms ...telemetry.Message) []byte {
	tb.Helper()
	b := builders.Get().(*block.Builder) // a new one's encoder costs milliseconds
	defer builders.Put(b)
	b.Reset()
	for i := range ms {
		b.Add(&ms[i])
	}
	data, err := b.Append(nil, h)
	if err != nil {
		tb.Fatalf("encode block: %v", err)
	}
	return data
}
