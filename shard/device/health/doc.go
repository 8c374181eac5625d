// Package health tells how the batteries and radios of a shard's devices are, and raises anomalies by the rules of operators.
//
// # Trends
//
// A sensor, or an attribute that is a number, is a battery or a signal by its name (sensors.go).
// Its trend is a straight line through one reading in four and a half
// minutes of the device's time, of which old ones count less. That takes 24 bytes, for devices that have such a sensor and their
// neighbours in a chunk of 32, and no work for the readings in between.
//
// # Rules
//
// A [Rule] is an expression of package shard/device/filter, and a setting of the cluster. The leader of a shard has a [Watch], which looks at
// its devices every few seconds, some at a time, and proposes what is to open and to close. The replicated state has only which rules are
// open for which device, so a new leader raises nothing twice. The anomalies themselves are those of package shard/device/anomalies.
//
// Rules on readings are documents of the same kind, but package internal/features/alerts/rules evaluates them.
//
// DESIGN.md has the reasons, FORMAT.md the bytes.
//
//	gauge, ok := s.Gauge(dev, health.Battery)
//	request := watch.Look(lock, s, devices, rules, now, micros)
package health
