// Package blocktest keeps an import path of release 4e0a2cd working.
//
// Deprecated: use [github.com/sluice-iot/sluice/bench/blocktest].
package blocktest

import (
	"github.com/sluice-iot/sluice/bench/blocktest"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

type (
	// TB is [blocktest.TB].
	TB = blocktest.TB
)

// Constants of bench/blocktest.
const (
	Epoch  = blocktest.Epoch
	Second = blocktest.Second
)

// Variables of bench/blocktest.
var (
	Sensors = blocktest.Sensors
)

// All calls [blocktest.All].
func All(device string) store.Query { return blocktest.All(device) }

// Encode calls [blocktest.Encode].
func Encode(tb TB, h block.Header, ms ...telemetry.Message) []byte {
	return blocktest.Encode(tb, h, ms...)
}

// Message calls [blocktest.Message].
func Message(device string, t int64, values ...float64) telemetry.Message {
	return blocktest.Message(device, t, values...)
}

// Typical calls [blocktest.Typical].
func Typical(device, i int) telemetry.Message { return blocktest.Typical(device, i) }
