package kinds

import (
	"context"
	"fmt"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/apply"
	"github.com/sluice-iot/sluice/shard/device/sensor"
)

func (d Declared) sensorKind() *apply.Kind {
	return apply.Define(v1.SettingKind{Name: "sensor", Role: rbac.Operator}, apply.Store[sensor.Declaration]{
		Read: func(ctx context.Context) (map[string]sensor.Declaration, error) {
			return sensor.Decode(d.Documents.Texts(ctx, sensor.Kind))
		},
		Set: d.declareSensor, Selectors: []string{"devices"},
		Delete: func(ctx context.Context, name string) error {
			return d.RemoveDocument(ctx, sensor.Kind, "sensor", name)
		},
	})
}

func (d Declared) declareSensor(ctx context.Context, name string, declaration sensor.Declaration) error {
	if err := declaration.Validate(); err != nil {
		return apply.Invalid("spec", "%v", err)
	}
	text, err := sensor.Encode(declaration, time.Now())
	if err != nil {
		return fmt.Errorf("encode the declaration: %w", err)
	}
	return d.ChangeDocument(ctx, sensor.Kind, name, coordinator.ReplaceWith(text))
}
