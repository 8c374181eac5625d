package health

import (
	"github.com/sluice-iot/sluice/internal/auth/authority"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

// ending tells of an authority that will soon sign no more, and what it has signed will end with it.
func ending(c *Cluster, f *Findings) {
	for _, who := range authority.Ending(c.State.Settings[authority.Kind].Texts[authority.Kind], clock.Now()) {
		f.alarm(alarm.ClusterCAExpiring, "", "%s: rotate the CA with `sluice cert authority replace` (docs/guides/security/nodes.md)", who)
	}
}
