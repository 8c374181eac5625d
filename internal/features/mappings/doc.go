// Package mappings stores the mappings of topics and payloads, and tests them on recent messages. Package telemetry/mapping
// applies them.
package mappings
