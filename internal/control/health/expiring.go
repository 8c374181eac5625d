package health

import (
	"fmt"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/shard/device/credentials"
)

// expiring tells of devices that will soon have nothing to log in with. Each node knows those of the shards that it leads.
func expiring(c *Cluster, f *Findings) {
	var all credentials.Expiring
	for i := range c.Nodes {
		all.Add(c.Nodes[i].Expiring)
	}
	if all.Devices == 0 {
		return
	}
	some := make([]string, len(all.Some))
	for i, d := range all.Some {
		some[i] = fmt.Sprintf("%s on %s", d.Device, time.Unix(d.Ends, 0).UTC().Format(time.DateOnly))
	}
	more := ""
	if all.Devices > len(some) {
		more = ", ..."
	}
	f.alarm(alarm.DeviceCertificatesExpiring, "",
		"the certificates of %d devices are expiring or expired and have not been renewed: %s%s. `sluice device credentials --expires 30d` lists them (docs/guides/security/provisioning.md#renew)",
		all.Devices, strings.Join(some, ", "), more)
}
