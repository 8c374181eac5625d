package node

import (
	"github.com/sluice-iot/sluice/internal/features/shadows"
	shadowstate "github.com/sluice-iot/sluice/internal/features/shadows/state"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/manifest"
)

// ShadowsConfig is about device shadows.
type ShadowsConfig struct {
	// Maximum size of desired plus reported state, as compact JSON without metadata.
	SizeKiBMax int `yaml:"size_kib_max" range:"1 to 256"` // update/documents may be thirty times as long
	// Also store numbers and booleans from updates as [readings](../guides/shadows.md#history).
	History bool `yaml:"history"`
}

// openShadows makes what serves shadows, over MQTT and to the API.
func (n *node) openShadows() {
	n.shadows = shadowstate.NewService(n.registry, shadowstate.Config{BytesMax: n.cfg.Shadows.SizeKiBMax << 10, History: n.cfg.Shadows.History},
		shadowstate.Deps{Shards: n.router, Count: n.meta.Shards, NoRoom: n.admission.Refusal, Ingest: n.intake.Publish, BytesMax: n.siteShadowLimit,
			WithheldBefore: n.withheldBefore})
	shadows.Serve(n.aws, n.shadows)
}

// siteShadowLimit makes room for a gateway's remote configuration, escaped as a JSON string.
func (n *node) siteShadowLimit(id shadowstate.ID) int {
	if id.Name == manifest.ShadowName && n.isSite(id.Thing) {
		return manifest.ConfigBytesMax * 3 / 2
	}
	return 0
}
