package model

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/shard/device/sensor"
)

// sensorKind is the declaration of a sensor.
const sensorKind = "sensor"

// writeSensor declares one sensor per load, which keeps a long run below the cluster's limit.
func (w *writer) writeSensor(ctx context.Context) error {
	if w.hasSensor {
		return nil
	}
	w.hasSensor = true
	name := fmt.Sprint("meter-", w.unique())
	spec := fmt.Appendf(nil, `{"sensor":%q,"type":%q,"from_metadata":true}`, name, sensor.LifetimeCounter)
	setting := v1.Setting{SettingID: v1.SettingID{Kind: sensorKind, Name: name}, Spec: spec}
	return w.set(ctx, key{sensorKind, "", name}, string(sensor.LifetimeCounter), func(ctx context.Context, cl *client.Client) error {
		_, err := cl.Apply(ctx, v1.ApplyRequest{Settings: []v1.Setting{setting}})
		return err
	})
}

func (r *run) readSensors(ctx context.Context, cl *client.Client, into observed) error {
	settings, err := cl.Settings(ctx, sensorKind)
	for _, s := range settings {
		var d sensor.Declaration
		if err := json.Unmarshal(s.Spec, &d); err != nil {
			return err
		}
		if d.FromMetadata {
			into.add(key{sensorKind, "", d.Sensor}, string(d.Type))
		}
	}
	return err
}
