package operations

import (
	"context"
	"maps"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/control/limits"
	"github.com/sluice-iot/sluice/internal/features/identity/access"
)

// ClusterConfiguration compares the configurations of the nodes.
func (b *Service) ClusterConfiguration(ctx context.Context) v1.Configuration {
	limit := b.Documents.Texts(ctx, access.Kind)[access.Kind]
	inForce, configured := limits.Texts(b.Meta.State())
	if limit != "" {
		inForce["http.auth.anonymous"] = string(access.Parse(limit).Anonymous)
	}
	for id, report := range b.Reports(ctx) {
		configured[id] = report.Settings
	}
	values := map[string]map[string]string{} // by key and node
	for id, settings := range configured {
		for key, value := range settings {
			if values[key] == nil {
				values[key] = map[string]string{}
			}
			values[key][string(id)] = value
		}
	}
	out := v1.Configuration{Keys: []v1.ConfigurationKey{}}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		value, replicated := inForce[key]
		if !replicated {
			value = mostCommon(values[key])
		}
		maps.DeleteFunc(values[key], func(_, own string) bool { return own == value })
		out.Keys = append(out.Keys, v1.ConfigurationKey{Key: key, Replicated: replicated, Value: value, Differs: values[key]})
	}
	return out
}

func mostCommon(byNode map[string]string) (best string) {
	counts := map[string]int{}
	for _, value := range slices.Sorted(maps.Values(byNode)) {
		counts[value]++
		if counts[value] > counts[best] {
			best = value
		}
	}
	return best
}
