package connect

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/meaning"
)

// TelemetryCompatibility returns the meanings of the cluster behind a target. Named brokers need no API.
// For them, it returns the zero value unless the API belongs to their cluster.
func (a APIFlags) TelemetryCompatibility(ctx context.Context, to PublishTarget) (kept v1.TelemetryCompatibility, err error) {
	named := to.Cluster == "" && to.Relay == nil
	if named {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, ConnectMax)
		defer cancel()
	}
	err = a.With(func(cl *client.Client) (err error) {
		if named && !hasBroker(ctx, cl, to.Brokers) {
			return nil
		}
		kept, err = telemetryCompatibility(ctx, cl)
		return err
	})
	if err != nil && !named {
		return kept, fmt.Errorf("read the compatibility setting: %w", err)
	}
	return kept, nil
}

func hasBroker(ctx context.Context, cl *client.Client, brokers []string) bool {
	status, err := cl.Status(ctx)
	return err == nil && slices.ContainsFunc(status.Nodes, func(n v1.Node) bool { return slices.Contains(brokers, n.MQTT) })
}

// telemetryCompatibility falls back to the feature level if the node lacks the route, or the caller publishes without a token.
func telemetryCompatibility(ctx context.Context, cl *client.Client) (v1.TelemetryCompatibility, error) {
	kept, err := cl.TelemetryCompatibility(ctx)
	if !isRefusal(err) {
		return kept, err
	}
	status, err := cl.Status(ctx)
	if isRefusal(err) { // only version 1.2 imports with a token that cannot read the status
		return kept, nil
	} else if err != nil {
		return kept, err
	}
	if status.FeatureLevel < feature.Version13 {
		kept.SkipMissingValues = meaning.InForce(status.FeatureLevel, meaning.Set{}).SkipMissingValues
		return kept, nil
	}
	kept.UnlimitedTexts = true
	settings, err := cl.Settings(ctx, meaning.Kind)
	if err != nil || len(settings) == 0 {
		return kept, err
	}
	stored, err := meaning.Parse(string(settings[0].Spec))
	kept.SkipMissingValues = stored.SkipMissingValues
	return kept, err
}

func isRefusal(err error) bool {
	refused, ok := errors.AsType[*client.Error](err)
	return ok && slices.Contains([]int{http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound}, refused.Status)
}
