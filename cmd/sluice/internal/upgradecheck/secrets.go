package upgradecheck

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/internal/control/identity/provision"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/redact"
)

// checkSecrets names the settings whose secrets version 1.0 exported.
func (c *checker) checkSecrets(ctx context.Context) error {
	if !c.below(feature.Version11) {
		return nil
	}
	kinds, err := c.client.SettingKinds(ctx)
	errs := []error{err}
	for _, k := range kinds {
		if k.Name == "group" { // it has only device IDs, and reading them scans the fleet
			continue
		}
		list, err := c.client.Settings(ctx, k.Name)
		if err != nil {
			errs = append(errs, fmt.Errorf("read settings of kind %s: %w", k.Name, err))
		}
		var names []string
		for _, s := range list {
			if hasSecret(s.Spec) || k.Name == "template" && templateHasSecret(s.Spec) {
				names = append(names, s.Name)
			}
		}
		c.addIfAny(Review, k.Name, names, "It has a secret within a text, which exports and viewers of version 1.0 could read. Rotate it after the upgrade.",
			"sluice apply -f FILE")
	}
	return errors.Join(errs...)
}

// hasSecret also recognizes the variable that an upgraded node exports in place of a secret.
func hasSecret(spec json.RawMessage) bool {
	found := bytes.Contains(spec, []byte("_SECRET_1}"))
	var value any
	_ = json.Unmarshal(spec, &value) // an absent value has no secret
	redact.Value(value, func(secret string) string {
		found = true
		return secret
	})
	return found
}

func templateHasSecret(spec json.RawMessage) bool {
	var text string
	return json.Unmarshal(spec, &text) == nil && len(provision.Secrets(text)) > 0
}
