// Package states keeps the latest text of each sensor, and whether the sensor has had another one. The history is in the store,
// see telemetry.Key.
//
// A device without texts costs at most a pointer, and the memory of a sensor does not depend on the variety of its texts. Below
// feature level 22, a sensor stores at most telemetry.StatesMax distinct texts, which are counted by 32-bit hashes. The snapshot
// format is in shard/machine/FORMAT.md.
package states
