package retention

import (
	"time"

	"github.com/sluice-iot/sluice/internal/control/coordinator"
)

// Service changes retention rules, and deletes ranges of readings.
type Service struct {
	*coordinator.Coordinator
	// Retention is store.retention, and RetentionDelay store.retention_delay.
	Retention, RetentionDelay time.Duration
}
