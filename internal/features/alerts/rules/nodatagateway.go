package rules

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
)

// A shard cannot tell a silent device behind an edge agent from an outage of its gateway, which has an alert of its own. Such a
// device waits until the node that watches the gateways sends a Contact.

// Contact is a period in which the gateway of a device was connected, in microseconds.
type Contact struct {
	Device   string
	From, To int64
}

// resendMax is the longest time that a gateway gets to send its queue after it has reconnected.
const resendMax = 10 * minute

// proves reports whether the gateway would have delivered a value that was due by heard+limit. c may be nil.
func (c *Contact) proves(heard, limit int64) bool {
	return c != nil && c.To >= heard+limit && c.To-c.From >= min(limit, resendMax)
}

// ContactRequest is the request for NoData. It is harmless to repeat.
func ContactRequest(list []Contact) []byte {
	b, _ := json.Marshal(list) // it has only strings and integers
	return append(device.Request(NoDataKind, feature.Version12), b...)
}

// Apply implements device.Component.
func (n *NoData) Apply(at device.At, request []byte) ([]byte, error) {
	var list []Contact
	if err := json.Unmarshal(request, &list); err != nil {
		return nil, fmt.Errorf("decode contacts of gateways: %w", err)
	}
	p := noDataPoll{NoData: n, at: at, rules: n.rules(), room: transitionsPerTick}
	for i := range list {
		if dev, ok := n.s.deps.Devices.Find(list[i].Device); ok && n.asks(dev) {
			p.contact = &list[i]
			p.device(dev)
		}
	}
	return nil, nil
}

func (n *NoData) asks(dev uint32) bool {
	return dev < n.devices.Len() && slices.ContainsFunc(*n.devices.Peek(dev), func(c coverage) bool { return c.asking })
}

// Query implements device.Component. The response has the IDs of the devices that wait for a Contact, as JSON.
func (n *NoData) Query(lock sync.Locker, _ []byte) ([]byte, error) {
	var waiting []string
	n.s.eachDevice(lock, func(dev uint32) {
		if n.asks(dev) {
			waiting = append(waiting, n.s.id(dev))
		}
	})
	return json.Marshal(waiting)
}

// WatchesInputs reports whether one of the rules may raise an alert for a lost input.
func WatchesInputs(texts map[string]string) bool {
	for _, text := range texts {
		var spec Spec
		if json.Unmarshal([]byte(text), &spec) == nil && spec.Condition != "" && !spec.IgnoresNoData {
			return true
		}
	}
	return false
}
