package alertlog

import (
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// This file has the conditions for the behaviour which only levels below feature.Minimum reach.

func replaysWithoutTypedAlerts(level uint32) bool { return level < feature.Alerting }
