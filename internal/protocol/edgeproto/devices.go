package edgeproto

import (
	"path"
	"slices"
)

// DevicesAttribute marks a device as a site. Its value lists the site's Devices, separated by commas.
const DevicesAttribute = "fleet.edge_devices"

// Devices selects devices by ID. A * in a pattern matches any text.
type Devices []string

// Contains reports whether a pattern matches the ID.
func (d Devices) Contains(id string) bool {
	return slices.ContainsFunc(d, func(pattern string) bool {
		matched, _ := path.Match(pattern, id) // an invalid pattern matches nothing
		return matched
	})
}
