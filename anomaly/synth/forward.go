// Package synth keeps an import path of release 4e0a2cd working.
//
// Deprecated: use [github.com/sluice-iot/sluice/bench/synth].
package synth

import (
	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/bench/synth"
)

type (
	// Device is [synth.Device].
	Device = synth.Device
	// Engine is [synth.Engine].
	Engine = synth.Engine
	// EngineResult is [synth.EngineResult].
	EngineResult = synth.EngineResult
	// Fault is [synth.Fault].
	Fault = synth.Fault
	// Plant is [synth.Plant].
	Plant = synth.Plant
	// PlantResult is [synth.PlantResult].
	PlantResult = synth.PlantResult
	// Recording is [synth.Recording].
	Recording = synth.Recording
	// RecordingResult is [synth.RecordingResult].
	RecordingResult = synth.RecordingResult
	// Result is [synth.Result].
	Result = synth.Result
	// Span is [synth.Span].
	Span = synth.Span
	// Wave is [synth.Wave].
	Wave = synth.Wave
	// WaveResult is [synth.WaveResult].
	WaveResult = synth.WaveResult
)

// Constants of bench/synth.
const (
	CounterReset   = synth.CounterReset
	Decoupled      = synth.Decoupled
	Drift          = synth.Drift
	Dropout        = synth.Dropout
	LevelShift     = synth.LevelShift
	None           = synth.None
	SeasonalChange = synth.SeasonalChange
	Spike          = synth.Spike
	Stuck          = synth.Stuck
	UnitChange     = synth.UnitChange
	Variance       = synth.Variance
)

// Evaluate calls [synth.Evaluate].
func Evaluate(p anomaly.Params, first uint64, devices int) []Result {
	return synth.Evaluate(p, first, devices)
}

// EvaluateEngines calls [synth.EvaluateEngines].
func EvaluateEngines(p anomaly.Params, engines []Engine, peers int) EngineResult {
	return synth.EvaluateEngines(p, engines, peers)
}

// EvaluatePlants calls [synth.EvaluatePlants].
func EvaluatePlants(p anomaly.Params, first uint64, plants int) PlantResult {
	return synth.EvaluatePlants(p, first, plants)
}

// EvaluateRecordings calls [synth.EvaluateRecordings].
func EvaluateRecordings(p anomaly.Params, first uint64, recordings int) []RecordingResult {
	return synth.EvaluateRecordings(p, first, recordings)
}

// EvaluateWaves calls [synth.EvaluateWaves].
func EvaluateWaves(p anomaly.Params, first uint64, waves int) WaveResult {
	return synth.EvaluateWaves(p, first, waves)
}

// Families calls [synth.Families].
func Families() []string { return synth.Families() }

// Faults calls [synth.Faults].
func Faults() []Fault { return synth.Faults() }

// Generate calls [synth.Generate].
func Generate(seed uint64, f Fault) *Device { return synth.Generate(seed, f) }

// NewPlant calls [synth.NewPlant].
func NewPlant(seed uint64) *Plant { return synth.NewPlant(seed) }

// NewRecording calls [synth.NewRecording].
func NewRecording(family string, seed uint64) *Recording { return synth.NewRecording(family, seed) }

// NewWave calls [synth.NewWave].
func NewWave(seed uint64) *Wave { return synth.NewWave(seed) }

// ReadEngines calls [synth.ReadEngines].
func ReadEngines(path string) ([]Engine, error) { return synth.ReadEngines(path) }
