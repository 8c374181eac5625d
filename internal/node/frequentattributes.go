package node

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/sluice-iot/sluice/shard/device/sensor"
)

// attributeNoticesMax keeps the status short.
const attributeNoticesMax = 3

// plainAttribute matches the names that need no escaping in a shell or in YAML.
var plainAttribute = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,64}$`)

// attributeNotices names the attributes whose history would be cheaper as readings.
func (n *node) attributeNotices() []string {
	if n.stores.database == nil {
		return nil
	}
	return noticesOfAttributes(n.stores.database.FrequentAttributes(), n.sensors)
}

func noticesOfAttributes(frequent []string, declared *sensor.Registry) (notices []string) {
	for _, name := range frequent {
		if slices.Contains(declared.FromMetadata(), name) || len(notices) == attributeNoticesMax {
			continue
		}
		remedy := "set from_metadata in a declaration of that sensor (docs/guides/sensors.md)"
		if plainAttribute.MatchString(name) && len(declared.For([]string{name})) == 0 {
			remedy = fmt.Sprintf("run `echo '{kind: sensor, name: metadata-%s, spec: {sensor: %[1]q, from_metadata: true}}' | sluice apply -f -`", name)
		}
		notices = append(notices, fmt.Sprintf("database: the attribute %q changes often, which makes device_changes large: to store its history as readings, %s", name, remedy))
	}
	return notices
}
