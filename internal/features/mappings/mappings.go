package mappings

import (
	"context"
	"fmt"
	"maps"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// Mappings lists them by name.
func (b *Service) Mappings(ctx context.Context) ([]v1.Mapping, error) {
	texts := b.Documents.Texts(ctx, meta.Mappings)
	out := make([]v1.Mapping, 0, len(texts))
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		out = append(out, v1.Mapping{Name: name, Topics: mapping.Topics(texts[name]), Rules: texts[name]})
	}
	return out, nil
}

// PutMapping replaces one, and returns when every node that can be reached reads messages by it.
// ErrInvalid says what is wrong with the rules.
func (b *Service) PutMapping(ctx context.Context, name, rules string) error {
	if !telemetry.ValidDeviceID(name) {
		return fmt.Errorf("invalid mapping name %q: use letters, digits and . _ : @ = ~ -: %w", name, v1.ErrInvalid)
	}
	return b.ChangeDocument(ctx, meta.Mappings, name, coordinator.ReplaceWith(rules))
}

// RemoveMapping does the same without it; ErrNotFound when there is none.
func (b *Service) RemoveMapping(ctx context.Context, name string) error {
	return b.RemoveDocument(ctx, meta.Mappings, "mapping", name)
}
