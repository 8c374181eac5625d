package backend

import (
	"context"
	"fmt"
	"maps"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// Mappings implements api.Mappings.
func (b *Backend) Mappings(ctx context.Context) ([]v1.Mapping, error) {
	texts := b.Documents.Texts(ctx, meta.Mappings)
	out := make([]v1.Mapping, 0, len(texts))
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		out = append(out, v1.Mapping{Name: name, Topics: mapping.Topics(texts[name]), Rules: texts[name]})
	}
	return out, nil
}

// PutMapping implements api.Mappings.
func (b *Backend) PutMapping(ctx context.Context, name, rules string) error {
	if !telemetry.ValidDeviceID(name) {
		return fmt.Errorf("invalid mapping name %q: use letters, digits and . _ : @ = ~ -: %w", name, v1.ErrInvalid)
	}
	return b.changeDocument(ctx, meta.Mappings, name, replace(rules))
}

// RemoveMapping implements api.Mappings.
func (b *Backend) RemoveMapping(ctx context.Context, name string) error {
	return b.removeDocument(ctx, meta.Mappings, "mapping", name)
}
