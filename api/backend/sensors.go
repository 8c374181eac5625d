package backend

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/api/internal/apply"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/auth"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/query/sensor"
)

func (d declared) sensorKind() *apply.Kind {
	return apply.Define(v1.SettingKind{Name: "sensor", Role: auth.Operator}, apply.Store[sensor.Declaration]{
		Read: func(ctx context.Context) (map[string]sensor.Declaration, error) {
			return sensor.Decode(d.Documents.Texts(ctx, sensor.Kind))
		},
		Set: d.declareSensor, Selectors: []string{"devices"},
		Delete: func(ctx context.Context, name string) error {
			return d.removeDocument(ctx, sensor.Kind, "sensor", name)
		},
	})
}

func (d declared) declareSensor(ctx context.Context, name string, declaration sensor.Declaration) error {
	if err := d.require(feature.Version11, "declaring sensors"); err != nil {
		return err
	}
	if err := declaration.Validate(); err != nil {
		return apply.Invalid("spec", "%v", err)
	}
	if declaration.ResetAt != "" {
		if err := d.require(feature.Version12, "reset_at"); err != nil {
			return err
		}
	}
	if declaration.FromMetadata {
		if err := d.require(feature.Version13, "from_metadata"); err != nil {
			return err
		}
	}
	text, err := sensor.Encode(declaration, time.Now())
	if err != nil {
		return fmt.Errorf("encode the declaration: %w", err)
	}
	return d.changeDocument(ctx, sensor.Kind, name, replace(text))
}
