package telemetry

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// FleetPrefix begins the names of the attributes that operators alone set. Rights may depend on them, so no message
// changes one.
const FleetPrefix = "fleet."

// Attributes that stand for what AWS IoT Core has beside the attributes of a thing. Of groups and policies there may be
// several, with commas between them.
const (
	FleetGroup  = FleetPrefix + "group"
	FleetType   = FleetPrefix + "thing_type"
	FleetPolicy = FleetPrefix + "policy"
)

func (m *Message) dropFleet() {
	before := len(m.Attributes)
	if !slices.ContainsFunc(m.Attributes, ofFleet) {
		return
	}
	m.Attributes = slices.DeleteFunc(m.Attributes, ofFleet)
	reason := fmt.Sprintf("%d attributes ignored: only operators can set attributes that begin with %s", before-len(m.Attributes), FleetPrefix)
	m.Note = cmp.Or(m.Note, reason)
	m.lose(reason)
}

func ofFleet(a Attribute) bool { return strings.HasPrefix(a.Key, FleetPrefix) }

// DeniedError refuses a publish that names a device for which its publisher may not write.
type DeniedError struct{ Device string }

func (e *DeniedError) Error() string {
	return fmt.Sprintf("not allowed to publish telemetry for device %s", quoteName(e.Device))
}
