package node

import (
	"context"
	"errors"
	"fmt"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/broker/restraint"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/auth/token"
	"github.com/sluice-iot/sluice/internal/auth/trust"
	"github.com/sluice-iot/sluice/internal/control/limits"
	"github.com/sluice-iot/sluice/internal/features/alerts/notify"
	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/features/apply/kinds"
	"github.com/sluice-iot/sluice/internal/features/backup/backupwatch"
	"github.com/sluice-iot/sluice/internal/features/connectors"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/internal/features/identity/provision"
	"github.com/sluice-iot/sluice/internal/features/models"
	"github.com/sluice-iot/sluice/internal/features/sites"
	"github.com/sluice-iot/sluice/internal/features/tables"
	"github.com/sluice-iot/sluice/shard/detection"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// openSettings connects the documents of the meta group with the parts of this node that use them.
func (n *node) openSettings() {
	n.connectors = connectors.NewManager(n.logger, n.registry)
	n.models = models.NewManager(n.logger, n.registry, n.keepModelFiles)
	n.tables = tables.NewManager(n.logger, n.registry)
	n.sites = sites.New(n.logger, n.registry)
	n.restraints = restraint.New()
	n.mapper = mapping.New(n.registry)
	n.mapper.DeviceTags = &n.deviceTags
	n.mapper.Samples = &mapping.Samples{}
	n.sensors = sensor.NewRegistry(n.mappingTexts)
	var err error
	if n.tokens, err = token.Open(n.cfg.Node.Data); err != nil {
		n.logger.Warn("node-local token unavailable, accepting only cluster tokens", "err", err)
	}
	n.tokens.UseKeyring(token.Keyring{n.cfg.Cluster.Secret, n.cfg.Cluster.OtherSecret})
	n.openRetention()
	kinds := kinds.SettingDocuments(kinds.SettingParts{
		Keys:   n.settingsKeys(),
		Mapper: n.mapper,
		People: &n.people,
		Connectors: func(d v1.ConnectorDirection) settings.Kind {
			return n.sealed(n.connectors.Kind(d), connectors.HasSecrets)
		},
		TemplateHasSecrets: n.templateHasSecrets,
		UseDeviceTags:      n.deviceTags.Use,
		UsePolicies:        func(texts map[string]string) error { return n.policies.Use(texts) },
		UseTemplates:       func(texts map[string]string) error { return n.provision.UseTemplates(texts) },
		UseRetention:       n.useRetention,
		UseRules:           n.useHealthRules,
		UseDetection:       n.useDetection,
		UseSensors:         n.sensors.Use,
		UseRateLimits:      n.restraints.UseLimits,
		UseTables:          n.tables.Use,
		UseBlocks:          n.useBlocks,
	})
	n.settings = settings.New(n.logger, n.meta, n.operator().Decide, slices.Concat(kinds, n.firmwareSettings(), n.serviceDocuments())...)
}

// serviceDocuments are credentials and the state of services. Files cannot declare them, and shards have no copy.
func (n *node) serviceDocuments() []settings.Kind {
	return []settings.Kind{
		n.claimDocuments(),
		backupwatch.Kind(),
		n.people.Logouts(),
		n.sealed(n.vault.Kind(), func(string) bool { return true }),
		{Name: devices.Settings, Max: 1, BytesMax: 64, Check: devices.Check, Use: n.useLogins},
		{Name: trust.Kind, Max: trust.Max, BytesMax: meta.DocumentBytesMax, Check: trust.Check, Use: func(texts map[string]string) error { return n.login.UseAuthorities(texts, n.broker.Load()) }},
		{Name: token.Kind, Max: token.Max, BytesMax: token.BytesMax, Check: token.Check, Use: n.tokens.Set},
		limits.Kind(),
		n.openAccess(),
		notify.SilencesKind(), notify.AlarmsKind(), notify.BudgetsKind(),
		connectors.CheckpointKind(),
		n.models.Kind(), n.sites.Kind(),
		n.authorityKind(), invitationsKind(),
	}
}

func (n *node) mappingTexts() map[string]string { return n.meta.State().Settings[meta.Mappings].Texts }

// authorizer is the one of the broker.
type authorizer struct {
	*policy.Authorizer
	sites *sites.Service
}

func (a authorizer) Open(ctx context.Context, c auth.Client) (broker.Rights, error) {
	if c.Claim != "" {
		return provision.Visitor{}, nil
	}
	r, err := a.Authorizer.Open(ctx, c)
	if err != nil {
		return nil, err
	}
	return a.sites.Rights(&c, r), nil
}

// useLogins puts in force what is asked of MQTT clients. Once that is a credential, each has what is its own, unless policies
// say something else.
func (n *node) useLogins(texts map[string]string) error {
	err := n.login.Use(texts, n.broker.Load())
	n.policies.UseWithout(map[devices.Mode]policy.Without{devices.Learn: policy.Tried, devices.Required: policy.Own}[n.login.Mode()])
	return err
}

// useDetection gives the settings of the detectors to the comparisons with peers.
func (n *node) useDetection(texts map[string]string) error {
	s, err := detection.Parse(texts[detection.Document])
	if err == nil {
		n.detection.Store(s)
	}
	return err
}

// useHealthRules gives the rules about the health of devices to the leaders of shards here.
func (n *node) useHealthRules(texts map[string]string) error {
	onHealth, onReadings := rules.Split(texts)
	parsed, err := health.ParseRules(onHealth)
	n.healthRules.Store(&parsed)
	for name, text := range onReadings { // leaders copy these, and skip invalid ones
		if _, invalid := rules.Parse(name, text); invalid != nil {
			err = errors.Join(err, fmt.Errorf("rule %s: %w", name, invalid))
		}
	}
	return err
}
