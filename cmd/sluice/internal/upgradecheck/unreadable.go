package upgradecheck

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

func (c *checker) checkPolicies(ctx context.Context) error {
	list, err := c.client.Policies(ctx)
	if err != nil {
		return err
	}
	texts := map[string]string{}
	for _, p := range list {
		text, err := c.client.Policy(ctx, p.Name)
		if err != nil {
			return fmt.Errorf("read policy %s: %w", p.Name, err)
		}
		texts[p.Name] = string(text)
		if err := policy.Check(texts, p.Name); err != nil {
			c.addUnreadable(Stop, "policy", p.Name, err, "FILE")
		}
	}
	return nil
}

// addUnreadable reports a document that this release rejects. arguments complete the command that replaces it.
func (c *checker) addUnreadable(result Result, kind, name string, err error, arguments string) {
	c.add(result, kind, []string{name}, fmt.Sprintf("This release cannot read it, and would ignore it: %v.", err),
		fmt.Sprintf("sluice %s set %s %s", kind, quote(name), arguments))
}

func (c *checker) checkMappings(ctx context.Context) error {
	list, err := c.client.Mappings(ctx)
	if err != nil {
		return err
	}
	for _, m := range list {
		text, err := c.client.Mapping(ctx, m.Name)
		if err != nil {
			return fmt.Errorf("read mapping %s: %w", m.Name, err)
		}
		alone := map[string]string{m.Name: string(text)}
		if err := mapping.CheckOne(alone, m.Name); err != nil {
			c.addUnreadable(Stop, "mapping", m.Name, err, "--rules FILE")
		}
	}
	return nil
}

// checkRules reads the documents as a backup does, because no other route has their stored text.
func (c *checker) checkRules(ctx context.Context) error {
	description, err := c.client.BackupDescription(ctx, 0)
	if err != nil {
		return fmt.Errorf("read the stored rules: %w", err)
	}
	texts := description.Settings[health.Settings]
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		if _, err := rules.ParseAny(name, texts[name]); err != nil {
			c.addUnreadable(Review, "rule", name, err, "CONDITION")
		}
	}
	return nil
}
