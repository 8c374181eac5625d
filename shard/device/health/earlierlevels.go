package health

import (
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// This file has the conditions for the behaviour which only levels below feature.Minimum reach.

func replaysWithoutRuleEngine(level uint32) bool { return level < feature.Alerting }

func replaysWithoutHealth(level uint32) bool { return level < feature.Management }
