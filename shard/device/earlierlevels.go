package device

import (
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// This file has the conditions for the behaviour which only levels below feature.Minimum reach.

func replaysWithoutQuotas(level uint32) bool { return level < feature.Version13 }

func replaysWithoutSeriesOrder(level uint32) bool { return level < feature.SeriesOrder }
