package backend

import (
	"context"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/control/endpoint"
	"github.com/sluice-iot/sluice/internal/control/fitness"
	"github.com/sluice-iot/sluice/internal/features/apply"
	"github.com/sluice-iot/sluice/internal/features/apply/ownership"
	"github.com/sluice-iot/sluice/internal/features/hold"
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
	declare func(declared) *apply.Kind
	// copy is set if shards need the documents.
	copy *shard.Copy
	// await is called after each change of the copy's documents. It is nil if the routes report the shards that are behind.
	await func(*Backend, context.Context, *shard.CopyCheck) error
}

// settingKinds is the table. Settings are applied, and copied to the shards, in its order.
func settingKinds() []settingKind {
	return []settingKind{
		{documents: fixed(hold.Kind), copy: shard.HoldCopy},
		{documents: (*SettingParts).mappings, declare: declared.mappingKind},
		{documents: (*SettingParts).deviceTags, declare: declared.deviceTagsKind},
		{documents: (*SettingParts).policies, declare: declared.policyKind},
		{documents: (*SettingParts).templates, declare: declared.templateKind},
		{documents: (*SettingParts).retention, declare: declared.retentionKind, copy: shard.RetentionCopy, await: (*Backend).awaitShardsIfPossible},
		{documents: (*SettingParts).receivers, declare: declared.receiverKind},
		{documents: (*SettingParts).rules, declare: declared.ruleKind, copy: shard.RuleCopy, await: (*Backend).awaitAllShards},
		{documents: (*SettingParts).detection, declare: declared.peersKind, copy: shard.DetectorCopy},
		{documents: (*SettingParts).sensors, declare: declared.sensorKind, copy: shard.DeclarationCopy, await: (*Backend).awaitAvailableShards},
		{documents: fixed(endpoint.SettingsKind), declare: declared.endpointKind},
		{documents: fixed(fitness.SettingsKind), declare: declared.fitnessKind},
		{documents: fixed(cleanup.SettingsKind), declare: declared.cleanupKind},
		{documents: fixed(SecretFieldSettings), declare: declared.secretFieldsKind},
		{documents: (*SettingParts).teams, declare: declared.teamKind},
		{documents: fixed(views.SettingsKind), declare: declared.viewKind},
		connectorRow(v1.ConnectorSink),
		connectorRow(v1.ConnectorSource),
		{documents: fixed(DashboardSettings), declare: declared.dashboardKind},
		{documents: fixed(GroupSpecSettings), declare: declared.groupKind},
		{documents: (*SettingParts).rateLimits, declare: declared.rateLimitKind},
		{documents: (*SettingParts).blocks, declare: declared.blockKind},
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
		declare:   func(d declared) *apply.Kind { return d.connectorKind(direction) },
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

func (d declared) kinds() apply.Kinds {
	var kinds apply.Kinds
	for _, k := range settingKinds() {
		if k.declare != nil {
			kinds = append(kinds, k.declare(d))
		}
	}
	return kinds.WithSecretFields(d.secretFields())
}
