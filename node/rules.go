package node

import (
	"context"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/device/health"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/meaning"
	"github.com/sluice-iot/sluice/internal/query/sensor"
)

// ruleSource implements rules.Source with the meta group.
type ruleSource struct{ n *node }

func (r ruleSource) Documents() (map[string]string, uint64) {
	docs := r.n.meta.State().Settings[health.Settings]
	return docs.Texts, docs.Version
}

func (r ruleSource) Refresh(ctx context.Context) error { return r.n.meta.Sync(ctx) }

// Sensors returns the declarations of sensors, with the defaults of mappings.
func (r ruleSource) Sensors() map[string]string {
	state := r.n.meta.State()
	if state.Feature < feature.Version11 {
		return nil
	}
	return sensor.WithDefaults(state.Settings[sensor.Kind].Texts, r.n.mappingTexts())
}

// Meanings returns none below feature.StoredMeanings, where the level of a shard decides.
func (r ruleSource) Meanings() meaning.Set {
	if r.n.meta.State().Feature < feature.StoredMeanings {
		return meaning.Set{}
	}
	return r.n.meanings()
}

func (n *node) meanings() meaning.Set { return n.meta.State().Meanings() }

func (n *node) mappingTexts() map[string]string { return n.meta.State().Settings[meta.Mappings].Texts }
