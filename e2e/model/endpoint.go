package model

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/control/endpoint"
)

const endpointKind = endpoint.Kind

// writeEndpoint changes the setting once per load. Nothing connects to its host.
func (w *writer) writeEndpoint(ctx context.Context) error {
	if w.hasEndpoint {
		return nil
	}
	w.hasEndpoint = true
	port := fmt.Sprint(1 + w.rng.IntN(1000))
	spec := fmt.Appendf(nil, `{"host": "localhost", "gateway_port": %s}`, port)
	setting := v1.Setting{SettingID: v1.SettingID{Kind: endpointKind}, Spec: spec}
	return w.set(ctx, key{endpointKind, "", endpointKind}, port, func(ctx context.Context, cl *client.Client) error {
		_, err := cl.Apply(ctx, v1.ApplyRequest{Settings: []v1.Setting{setting}})
		return err
	})
}

func (r *run) readEndpoint(ctx context.Context, cl *client.Client, into observed) error {
	settings, err := cl.Settings(ctx, endpointKind)
	for _, s := range settings {
		e, err := endpoint.Parse(string(s.Spec))
		if err != nil {
			return err
		}
		into.add(key{endpointKind, "", endpointKind}, fmt.Sprint(e.GatewayPort))
	}
	return err
}
