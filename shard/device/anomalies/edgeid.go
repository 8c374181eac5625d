package anomalies

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// The ID of an agent's alert is a prefix, a hash of the device, a hash of the opening, and perhaps PastSuffix. The prefix of a
// model's alert is its source and a colon.
const (
	EdgePrefix     = "edge-"
	EdgeRulePrefix = EdgePrefix + "r"
	PastSuffix     = "-p"

	edgeHashDigits = 12
)

func edgeHash(text string) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(text)))[:edgeHashDigits]
}

// EdgeID returns the ID under which an agent reports an anomaly that has just opened. It does not depend on the agent's state,
// so a clone repeats it, and an agent that starts over does not.
func EdgeID(a *telemetry.Anomaly) string {
	id := edgeHash(a.Device) + edgeHash(fmt.Sprintln(a.Opened, a.Cause, a.Sensor))
	switch {
	case a.Source() != "":
		return a.Source() + ":" + id
	case IsRuleAlert(a):
		return EdgeRulePrefix + id
	case a.Past():
		return EdgePrefix + id + PastSuffix
	}
	return EdgePrefix + id
}

// IsEdgeIDOf reports whether an ID belongs to a device. Stores identify anomalies by ID alone, so a site must not use others.
func IsEdgeIDOf(id, device string) bool {
	id = AgentID(id)
	return strings.HasSuffix(id[:max(0, len(id)-edgeHashDigits)], edgeHash(device))
}

// AgentID returns the part of an alert's ID that the agent and the cluster have in common.
func AgentID(id string) string { return strings.TrimSuffix(id, PastSuffix) }
