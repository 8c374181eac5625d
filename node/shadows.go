package node

import (
	"github.com/sluice-iot/sluice/awsiot/shadows"
	"github.com/sluice-iot/sluice/device/shadow"
)

// ShadowsConfig is about device shadows.
type ShadowsConfig struct {
	// Size of a shadow: desired and reported together, as JSON without white space. Metadata is free.
	// [More](../shadows.md#limits)
	SizeKiBMax int `yaml:"size_kib_max" range:"1 to 256"` // update/documents may be thirty times as long
	// Whether numbers and Booleans in updates are stored as readings of the device as well.
	// [More](../shadows.md#who-wrote-what-and-when)
	History bool `yaml:"history"`
}

// openShadows makes what serves shadows, over MQTT and to the API.
func (n *node) openShadows() {
	n.shadows = shadow.NewService(n.registry, shadow.Config{BytesMax: n.cfg.Shadows.SizeKiBMax << 10, History: n.cfg.Shadows.History},
		shadow.Deps{Shards: n.router, Count: n.meta.Shards, NoRoom: n.admission.Refusal, Ingest: n.intake.Publish})
	shadows.Serve(n.aws, n.shadows)
}
