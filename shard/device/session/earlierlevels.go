package session

import (
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// This file has the conditions for the behaviour which only levels below feature.Minimum reach.

func replaysWithoutFencing(level uint32) bool { return level < feature.Version13 }

func replaysWithoutOverflow(level uint32) bool { return level < feature.Analytics }

func replaysWithoutFullExpiry(level uint32) bool { return level < feature.Version13 }

func replaysWithoutNoticeLevel(level uint32) bool { return level < feature.Version13 }

func replaysWithoutOfflineEnds(level uint32) bool { return level < feature.Version13 }

func replaysWithoutSkippedRetaining(level uint32) bool { return level < feature.Version13 }

func replaysWithoutReassignment(level uint32) bool { return level < feature.Analytics }

func replaysWithoutRetainedShares(level uint32) bool { return level < feature.Version13 }

// overflowLevel is the lowest level that writes overflowVersion.
const overflowLevel = feature.Analytics
