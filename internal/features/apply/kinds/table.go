package kinds

import (
	"context"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/control/endpoint"
	"github.com/sluice-iot/sluice/internal/control/fitness"
	"github.com/sluice-iot/sluice/internal/features/alerts"
	"github.com/sluice-iot/sluice/internal/features/apply"
	"github.com/sluice-iot/sluice/internal/features/apply/ownership"
	"github.com/sluice-iot/sluice/internal/features/dashboard"
	"github.com/sluice-iot/sluice/internal/features/hold"
	holdstate "github.com/sluice-iot/sluice/internal/features/hold/state"
	"github.com/sluice-iot/sluice/internal/features/retention/cleanup"
	"github.com/sluice-iot/sluice/internal/features/views"
	"github.com/sluice-iot/sluice/shard"
)

// settingKind is a row of the table of settings. Storage, validation, routes, roles, audit records, commands, the file format and
// the copies in shards follow from it.
type settingKind struct {
	// documents describes the storage in the meta group.
	documents func(*SettingParts) settings.Kind
	// declare describes the kind to "sluice apply". It is nil for documents that only Sluice writes.
	declare func(Declared) *apply.Kind
	// copy is set if shards need the documents.
	copy *shard.Copy
	// await is called after each change of the copy's documents. It is nil if the routes report the shards that are behind.
	await func(*coordinator.Coordinator, context.Context, *shard.CopyCheck) error
}

// settingKinds is the table. Settings are applied, and copied to the shards, in its order.
func settingKinds() []settingKind {
	return []settingKind{
		{documents: fixed(holdstate.Kind), copy: hold.Copy},
		{documents: (*SettingParts).mappings, declare: Declared.mappingKind},
		{documents: (*SettingParts).deviceTags, declare: Declared.deviceTagsKind},
		{documents: (*SettingParts).policies, declare: Declared.policyKind},
		{documents: (*SettingParts).templates, declare: Declared.templateKind},
		{documents: (*SettingParts).retention, declare: Declared.retentionKind, copy: shard.RetentionCopy, await: (*coordinator.Coordinator).AwaitShardsIfPossible},
		{documents: (*SettingParts).receivers, declare: Declared.receiverKind},
		{documents: (*SettingParts).rules, declare: Declared.ruleKind, copy: alerts.RuleCopy, await: (*coordinator.Coordinator).AwaitAllShards},
		{documents: (*SettingParts).detection, declare: Declared.peersKind, copy: shard.DetectorCopy},
		{documents: (*SettingParts).sensors, declare: Declared.sensorKind, copy: shard.DeclarationCopy, await: (*coordinator.Coordinator).AwaitAvailableShards},
		{documents: fixed(endpoint.SettingsKind), declare: Declared.endpointKind},
		{documents: fixed(fitness.SettingsKind), declare: Declared.fitnessKind},
		{documents: fixed(cleanup.SettingsKind), declare: Declared.cleanupKind},
		{documents: fixed(SecretFieldSettings), declare: Declared.secretFieldsKind},
		{documents: (*SettingParts).teams, declare: Declared.teamKind},
		{documents: fixed(views.SettingsKind), declare: Declared.viewKind},
		{documents: (*SettingParts).tables, declare: Declared.tableKind},
		connectorRow(v1.ConnectorSink),
		connectorRow(v1.ConnectorSource),
		{documents: fixed(dashboard.DashboardSettings), declare: Declared.dashboardKind},
		{documents: fixed(GroupSpecSettings), declare: Declared.groupKind},
		{documents: (*SettingParts).rateLimits, declare: Declared.rateLimitKind},
		{documents: (*SettingParts).blocks, declare: Declared.blockKind},
		{documents: fixed(GroupRenameSettings)},
		{documents: fixed(ownership.SettingsKind)},
	}
}

// fixed adapts documents that no part of a node uses directly.
func fixed(kind func() settings.Kind) func(*SettingParts) settings.Kind {
	return func(*SettingParts) settings.Kind { return kind() }
}

func connectorRow(direction v1.ConnectorDirection) settingKind {
	return settingKind{
		documents: func(p *SettingParts) settings.Kind { return p.Connectors(direction) },
		declare:   func(d Declared) *apply.Kind { return d.connectorKind(direction) },
	}
}

// SettingDocuments returns the storage of all kinds of settings.
func SettingDocuments(parts SettingParts) (kinds []settings.Kind) {
	for _, k := range settingKinds() {
		kinds = append(kinds, k.documents(&parts))
	}
	return kinds
}

// ShardCopies returns the settings that the leaders copy into their shards.
func ShardCopies() (copies []*shard.Copy) {
	for _, k := range settingKinds() {
		if k.copy != nil {
			copies = append(copies, k.copy)
		}
	}
	return copies
}

func (d Declared) kinds() apply.Kinds {
	var kinds apply.Kinds
	for _, k := range settingKinds() {
		if k.declare != nil {
			kinds = append(kinds, k.declare(d))
		}
	}
	return kinds.WithSecretFields(d.secretFields())
}

// AwaitedCopies returns the copies in shards that a change of their documents waits for.
func AwaitedCopies() (copies []coordinator.AwaitedCopy) {
	for _, k := range settingKinds() {
		if k.await != nil {
			copies = append(copies, coordinator.AwaitedCopy{Copy: k.copy, Await: k.await})
		}
	}
	return copies
}
