package health

import (
	"github.com/sluice-iot/sluice/internal/auth/policy"
)

// access tells that clients may do everything, and how that ends.
func access(c *Cluster, f *Findings) {
	if c.State.ClusterID == "" {
		return
	}
	switch none, dry := policy.Open(c.State.Settings[policy.Kind].Texts); {
	case c.LoginsRequired: // each has what is its own
	case none:
		f.notice("every MQTT client may publish and subscribe on all topics: restrict access with `sluice policy set`; a policy with `dry_run: true` previews what it would deny (docs/guides/security.md)")
	case dry:
		f.notice("every MQTT client may publish and subscribe on all topics, because all policies are in dry-run mode: `sluice policy refusals` shows what they would deny; remove `dry_run: true` to enforce them")
	}
}
