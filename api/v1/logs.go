package v1

import (
	"github.com/sluice-iot/sluice/telemetry"
)

// LogChange is the body of PUT /api/v1/log.
type LogChange struct {
	Level string             `json:"level" enum:"debug,info,warn,error"`
	For   string             `json:"for,omitempty" example:"10m" doc:"time until the configured level is restored; if empty, until the node restarts"`
	Nodes []telemetry.NodeID `json:"nodes,omitempty" doc:"default: all nodes"`
}

// LogLevel is what one node writes to its log.
type LogLevel struct {
	Node  telemetry.NodeID `json:"node"`
	Level string           `json:"level,omitempty" doc:"minimum level logged: debug, info, warn or error; empty if the node did not respond"`
	Until *Time            `json:"until,omitempty" doc:"time at which the configured level is restored"`
	Error string           `json:"error,omitempty" doc:"reason the node did not respond or apply the change"`
}

// LogLevels answers GET and PUT /api/v1/log.
type LogLevels struct {
	Nodes []LogLevel `json:"nodes" nullable:"false"`
}
