package kinds

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/broker/restraint"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/apply"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

func (p *SettingParts) rateLimits() settings.Kind {
	return settings.Kind{Name: restraint.LimitKind, Max: restraint.LimitsMax, BytesMax: restraint.BytesMax, Check: restraint.CheckLimit, Use: p.UseRateLimits}
}

func (p *SettingParts) blocks() settings.Kind {
	return settings.Kind{Name: restraint.BlockKind, Max: restraint.BlocksMax, BytesMax: restraint.BytesMax, Check: restraint.CheckBlock, Use: p.UseBlocks}
}

var restraintName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`)

func restraintStore[T restraint.Spec](d Declared, kind string) apply.Store[T] {
	return apply.Store[T]{
		Read: func(ctx context.Context) (map[string]T, error) {
			return restraint.Decode[T](d.Documents.Texts(ctx, kind))
		},
		Set: func(ctx context.Context, name string, spec T) error {
			if !restraintName.MatchString(name) {
				return apply.Invalid("name", "use up to 128 letters, digits, dots, hyphens and underscores")
			}
			if err := spec.Validate(); err != nil {
				return apply.Invalid("spec", "%v", err)
			}
			text, err := json.Marshal(spec)
			if err != nil {
				return fmt.Errorf("encode %s %s: %w", kind, name, err)
			}
			return d.ChangeDocument(ctx, kind, name, coordinator.ReplaceWith(string(text)))
		},
		Delete: func(ctx context.Context, name string) error { return d.RemoveDocument(ctx, kind, kind, name) },
	}
}

func (d Declared) rateLimitKind() *apply.Kind {
	store := restraintStore[restraint.Limit](d, restraint.LimitKind)
	return apply.Define(v1.SettingKind{Name: restraint.LimitKind, Role: rbac.Operator}, store)
}

// A network with a shorter prefix than these is more than one customer or site.
const (
	blockBitsIPv4 = 16
	blockBitsIPv6 = 32
)

func (d Declared) blockKind() *apply.Kind {
	store := restraintStore[restraint.Block](d, restraint.BlockKind)
	set := store.Set
	store.Set = func(ctx context.Context, name string, b restraint.Block) error {
		if err := d.makeRoomForBlock(ctx, name); err != nil {
			return err
		}
		return set(ctx, name, b)
	}
	store.Review = func(_ context.Context, _ string, _, after restraint.Block) (review apply.Review, _ error) {
		network := after.Network()
		switch {
		case after.Until == "":
		case !after.End().After(clock.Now()):
			review.Warnings = []string{"it has no effect, because until is in the past"}
		case network.IsValid() && (network.Bits() < blockBitsIPv4 || network.Addr().Is6() && network.Bits() < blockBitsIPv6):
			review.Risk = "every client in the large network " + network.String() + " would be disconnected"
		}
		return review, nil
	}
	return apply.Define(v1.SettingKind{Name: restraint.BlockKind, Role: rbac.Operator}, store)
}

// makeRoomForBlock deletes the expired blocks if a new one would exceed the limit.
func (d Declared) makeRoomForBlock(ctx context.Context, name string) error {
	texts := d.Documents.Texts(ctx, restraint.BlockKind)
	if len(texts) < restraint.BlocksMax || texts[name] != "" {
		return nil
	}
	blocks, _ := restraint.Decode[restraint.Block](texts) // invalid ones stay
	for other, b := range blocks {
		if b.End().After(clock.Now()) {
			continue
		}
		if err := d.ChangeDocument(ctx, restraint.BlockKind, other, coordinator.ReplaceWith("")); err != nil {
			return err
		}
	}
	return nil
}
