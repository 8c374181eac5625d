// Package simulate keeps an import path of release 4e0a2cd working.
//
// Deprecated: use [github.com/sluice-iot/sluice/bench/simulate].
package simulate

import (
	"log/slog"

	"github.com/sluice-iot/sluice/bench/simulate"
)

type (
	// Config is [simulate.Config].
	Config = simulate.Config
	// Simulator is [simulate.Simulator].
	Simulator = simulate.Simulator
	// Stats is [simulate.Stats].
	Stats = simulate.Stats
)

// New calls [simulate.New].
func New(logger *slog.Logger, cfg Config) (*Simulator, error) { return simulate.New(logger, cfg) }
