package kinds

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/telemetry"
)

// reviewReported returns the risk of devices that join a group, and so the scope of a token or login, through an attribute that
// any device can report. It returns "" if there are none.
func (g *groupEditor) reviewReported(name string, spec groupSpec) string {
	if spec.Where == "" || g.GrantsAccess == nil || !g.GrantsAccess(name) {
		return ""
	}
	selector, err := filter.ParseSelector(spec.Where)
	if err != nil {
		return ""
	}
	reportable := slices.DeleteFunc(selector.Attributes(), func(key string) bool { return strings.HasPrefix(key, telemetry.FleetPrefix) })
	joining := without(without(coordinator.Union(g.matches[spec.Where]), g.stored[name].Devices), coordinator.Union(spec.Devices))
	if len(reportable) == 0 || len(joining) == 0 {
		return ""
	}
	return fmt.Sprintf("devices that come within the reach of tokens or logins through the attribute %s, which a device can report itself: %d, such as %s;"+
		" select by ID or by an attribute that begins with %s", reportable[0], len(joining), joining[0], telemetry.FleetPrefix)
}
