package kinds

import (
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/features/alerts/notify"
	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/features/identity/people"
	"github.com/sluice-iot/sluice/internal/features/identity/provision"
	"github.com/sluice-iot/sluice/internal/features/retention"
	"github.com/sluice-iot/sluice/internal/features/tables"
	"github.com/sluice-iot/sluice/internal/lib/secretbox"
	"github.com/sluice-iot/sluice/shard/detection"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/telemetry/devicetag"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// SettingParts are the parts of a node that check and use settings. A validator without a node leaves the Use functions nil.
type SettingParts struct {
	Keys               secretbox.Keyring
	Mapper             *mapping.Mapper
	People             *people.Directory
	Connectors         func(v1.ConnectorDirection) settings.Kind
	TemplateHasSecrets func(text string) bool

	UseDeviceTags, UsePolicies, UseTemplates, UseRetention, UseRules, UseDetection, UseSensors func(texts map[string]string) error
	UseRateLimits, UseBlocks, UseTables                                                        func(texts map[string]string) error
}

const mappingsMax = 64

func (p *SettingParts) mappings() settings.Kind {
	return settings.Kind{Name: meta.Mappings, Max: mappingsMax, BytesMax: meta.DocumentBytesMax, Check: mapping.CheckOne, Use: p.Mapper.Set}
}

func (p *SettingParts) deviceTags() settings.Kind {
	return settings.Kind{Name: devicetag.Kind, Max: 1, BytesMax: devicetag.BytesMax, Check: devicetag.Check, Use: p.UseDeviceTags}
}

func (p *SettingParts) policies() settings.Kind {
	return settings.Kind{Name: policy.Kind, Max: policy.DocumentsMax, BytesMax: policy.TextBytesMax, Check: policy.Check, Use: p.UsePolicies}
}

func (p *SettingParts) templates() settings.Kind {
	return settings.Kind{
		Name: provision.TemplatesKind, Max: provision.TemplatesMax, BytesMax: provision.TemplateBytesMax, Check: provision.CheckTemplate,
		Use: p.UseTemplates, HasSecrets: p.TemplateHasSecrets, Keys: p.Keys,
	}
}

// retention has two documents: the rules, and their pause.
func (p *SettingParts) retention() settings.Kind {
	check := func(texts map[string]string, name string) error {
		if name == retention.Paused {
			return nil
		}
		_, err := retention.Parse(texts[name])
		return err
	}
	return settings.Kind{Name: retention.Kind, Max: 2, BytesMax: meta.DocumentBytesMax, Check: check, Use: p.UseRetention}
}

func (p *SettingParts) receivers() settings.Kind { return notify.ReceiversKind(p.Keys) }

func (p *SettingParts) rules() settings.Kind {
	return settings.Kind{Name: health.Settings, Max: health.RulesMax, BytesMax: health.RuleBytesMax, Check: rules.CheckDocument, Use: p.UseRules, Renamable: true}
}

func (p *SettingParts) detection() settings.Kind {
	return settings.Kind{Name: detection.Kind, Max: 1, BytesMax: meta.DocumentBytesMax, Check: detection.Check, Use: p.UseDetection}
}

func (p *SettingParts) sensors() settings.Kind {
	return settings.Kind{Name: sensor.Kind, Max: sensor.Max, BytesMax: sensor.BytesMax, Check: sensor.Check, Use: p.UseSensors}
}

func (p *SettingParts) teams() settings.Kind { return p.People.Teams() }

func (p *SettingParts) tables() settings.Kind { return tables.SettingsKind(p.Keys, p.UseTables) }
