package upgradecheck

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/auth/policy"
	"github.com/sluice-iot/sluice/internal/control/identity/devices"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/query/sensor"
	"github.com/sluice-iot/sluice/mapping"
)

// enforcePolicy edits both YAML and JSON.
const enforcePolicy = `sluice policy show %[1]s | sed -E 's/(dry_run[^: ]? *: *)[^ ,}]+/\1false/' | sluice policy set %[1]s -`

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
	if _, dry := policy.Open(texts); !dry || !c.hasNodeBelow(feature.Version11) {
		return nil
	}
	logins, err := c.client.DeviceLogins(ctx)
	if err != nil || logins.Mode != string(devices.Required) {
		return err
	}
	for _, p := range list {
		c.add(Stop, "policy", []string{p.Name},
			"Logins are required and no policy is enforced, so version 1.0 allows every topic. An upgraded node confines each device, and "+
				"does not store its other messages. Allow the topics that `sluice policy refusals` lists, then enforce the policy.",
			fmt.Sprintf(enforcePolicy, quote(p.Name)))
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
			continue
		}
		c.compareWithBuiltIn(m.Name, string(text))
		if counters := declaredCounters(alone); len(counters) > 0 && c.below(feature.Version11) {
			c.add(Review, "mapping", []string{m.Name},
				"It will declare the counters "+strings.Join(counters, ", ")+", which corrects their totals. List them after the upgrade.", "sluice sensor list")
		}
	}
	return nil
}

func declaredCounters(mappings map[string]string) (names []string) {
	all, _ := sensor.Decode(sensor.WithDefaults(nil, mappings)) // the defaults are valid
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if all[name].Type.Counts() {
			names = append(names, all[name].Sensor)
		}
	}
	return names
}

// mappingUpdates describes the corrections of built-in mappings since version 1.0.
var mappingUpdates = map[string]string{
	"chirpstack": "uses the network server's time, skips downlinks and reads an omitted SNR as 0",
	"tasmota":    "gives Zigbee endpoints other than 1 their own series",
	"ttn":        "skips downlinks and reads an omitted SNR as 0",
}

// compareWithBuiltIn also finds copies under other names, and never offers to overwrite an edited mapping.
func (c *checker) compareWithBuiltIn(name, text string) {
	text = strings.TrimSpace(text)
	for _, builtIn := range slices.Sorted(maps.Keys(mappingUpdates)) {
		current, _ := mapping.Ready(builtIn) // it is embedded
		withoutCommands, _ := mapping.ReadyAt(builtIn, feature.Version11)
		earlier, _ := mapping.ReadyAt(builtIn, feature.Detection)
		outdated := text == strings.TrimSpace(earlier)
		message := "The current built-in mapping " + mappingUpdates[builtIn] + ". "
		var fix string
		switch {
		case outdated && name == builtIn:
			fix = "sluice mapping set --ready " + name
		case outdated:
			fix = fmt.Sprintf("sluice mapping show --ready %s | sluice mapping set %s --rules -", builtIn, quote(name))
		case name == builtIn && text != strings.TrimSpace(current) && text != strings.TrimSpace(withoutCommands):
			message += "This one was edited, or is older than 1.0. "
			fix = fmt.Sprintf("diff <(sluice mapping show %[1]s) <(sluice mapping show --ready %[1]s)", name)
		default:
			continue
		}
		c.add(Review, "mapping", []string{name}, message+"The stored text keeps working; update it after the upgrade is finished.", fix)
	}
}
