package monitor

import (
	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/reduce"
)

// Config is the section "processing" of the configuration.
type Config struct {
	// Monitor runs detectors, rules and models in the agent. Otherwise the cluster runs them.
	Monitor bool `yaml:"monitor"`
	// MaxSensors limits the sensors of all devices together. The cluster monitors further devices, which are not reduced.
	MaxSensors int `yaml:"max_sensors"`
	// ModelMemory limits the models and their windows. The cluster monitors the devices whose models do not fit.
	ModelMemory edge.Size `yaml:"model_memory"`

	Reduce reduce.Config `yaml:",inline"`
}

// DefaultConfig returns the defaults.
func DefaultConfig() Config {
	return Config{Monitor: true, MaxSensors: 4000, ModelMemory: 2 << 20, Reduce: reduce.DefaultConfig()}
}

// Validate returns all invalid settings.
func (c Config) Validate() edge.FieldErrors {
	errs := c.Reduce.Validate()
	if c.MaxSensors < 1 || c.MaxSensors > 50_000 {
		errs.Addf("max_sensors", "is %d, but must be from 1 to 50000", c.MaxSensors)
	}
	if c.ModelMemory < 0 || c.ModelMemory > 32<<20 {
		errs.Addf("model_memory", "is %d bytes, but must be at most 32MiB", c.ModelMemory)
	}
	return errs
}
