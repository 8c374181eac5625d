package sparkplug

import (
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

const namespace = "spBv1.0/"

// address is a topic: spBv1.0/{group}/{kind}/{edge node} or spBv1.0/{group}/{kind}/{edge node}/{device}.
type address struct {
	group, kind, edge, device string

	again   bool     // the edge node is to be born again
	offline []string // ids of the devices that die with it
}

func parseTopic(topic string) (a address, ok bool) {
	rest, ok := strings.CutPrefix(topic, namespace)
	parts := strings.Split(rest, "/")
	if !ok || len(parts) < 3 || len(parts) > 4 {
		return a, false
	}
	a = address{group: parts[0], kind: parts[1], edge: parts[2]}
	if len(parts) == 4 {
		a.device = parts[3]
	}
	return a, strings.HasPrefix(a.kind, "D") == (len(parts) == 4)
}

// DeathPrefix returns, for the topic of an NDEATH, the prefix of the ids of the edge node's devices.
func DeathPrefix(topic string) (prefix string, ok bool) {
	a, ok := parseTopic(topic)
	if !ok || a.kind != "NDEATH" {
		return "", false
	}
	return a.id() + ":", true
}

// id is the device that the address stands for with us. The names of devices are unique within their edge
// node alone, and those of edge nodes within their group. A colon in a group or an edge node would read as
// its end, so it is escaped: by way of #, which no topic has.
func (a *address) id() string {
	id := strings.ReplaceAll(a.group, ":", "#") + ":" + strings.ReplaceAll(a.edge, ":", "#")
	if a.device != "" {
		id += ":" + a.device
	}
	return strings.ReplaceAll(telemetry.DeviceIDOf(id), "~23", "~3A")
}
