package backend

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/mapping"
	"github.com/sluice-iot/sluice/telemetry"
)

// Mappings implements api.Mappings.
func (b *Backend) Mappings(ctx context.Context) ([]api.Mapping, error) {
	texts := b.Documents.Texts(ctx, meta.Mappings)
	out := make([]api.Mapping, 0, len(texts))
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		out = append(out, api.Mapping{Name: name, Topics: mapping.Topics(texts[name]), Rules: texts[name]})
	}
	return out, nil
}

// PutMapping implements api.Mappings.
func (b *Backend) PutMapping(ctx context.Context, name, rules string) error {
	if !telemetry.ValidDeviceID(name) {
		return fmt.Errorf("invalid mapping name %q: use letters, digits and . _ : @ = ~ -: %w", name, api.ErrInvalid)
	}
	return b.changeMapping(ctx, name, func(string) (string, error) { return rules, nil })
}

// RemoveMapping implements api.Mappings.
func (b *Backend) RemoveMapping(ctx context.Context, name string) error {
	return b.changeMapping(ctx, name, func(old string) (string, error) {
		if old == "" {
			return "", fmt.Errorf("mapping %s: %w", name, api.ErrNotFound)
		}
		return "", nil
	})
}

func (b *Backend) changeMapping(ctx context.Context, name string, edit func(string) (string, error)) error {
	if err := b.Documents.Change(ctx, meta.Mappings, name, edit); err != nil {
		return refused(err)
	}
	return b.inForce(ctx, meta.Mappings)
}

// refused makes a setting that is not accepted the caller's mistake.
func refused(err error) error {
	if errors.As(err, new(*settings.InvalidError)) {
		return kindError{err, api.ErrInvalid}
	}
	return err
}
