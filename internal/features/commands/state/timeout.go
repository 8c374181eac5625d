package state

import (
	"encoding/json"
	"time"
)

const (
	// TimeoutDefault applies to a command whose sender gives no timeout.
	TimeoutDefault = time.Hour
	// writeTimeoutDefault outlasts a reconnect, but keeps a machine from changing long after the sender has stopped watching.
	writeTimeoutDefault = 5 * time.Minute
)

// DefaultTimeout returns the default timeout of a command. A payload with a sensor and a value is a write to a machine.
func DefaultTimeout(payload []byte) time.Duration {
	var write struct{ Sensor, Value json.RawMessage }
	if json.Unmarshal(payload, &write) == nil && write.Sensor != nil && write.Value != nil {
		return writeTimeoutDefault
	}
	return TimeoutDefault
}
