package api

import "github.com/sluice-iot/sluice/internal/lib/ability"

// Abilities extend the interfaces of Backend, which cannot gain methods. A field that is nil is taken from the named part of the
// backend, if that has the methods. Otherwise the server lacks the ability.
type Abilities struct {
	AlertEnds           AlertEnds           // of Watch
	AlertRules          AlertRules          // of Fleet
	AttributesReview    AttributesReview    // of Settings
	BackupReports       BackupReports       // of Backups
	DatabaseObjects     DatabaseObjects     // of Database
	DecodedIngestor     DecodedIngestor     // of Ingest
	DeviceSorter        DeviceSorter        // of Reader
	FinalCounter        FinalCounter        // of Commands
	FitnessProbe        FitnessProbe        // of Probes
	MappingTester       MappingTester       // of Mappings
	Publisher           Publisher           // of Topics
	QuarantineReplayer  QuarantineReplayer  // of Quarantine
	RetentionResumer    RetentionResumer    // of Retention
	Rules               Rules               // of Fleet
	SecretFields        SecretFields        // of Settings
	SensorLister        SensorLister        // of Fleet
	SettingsReview      SettingsReview      // of Settings
	SiteTrust           SiteTrust           // of Sites
	UnannouncedIngestor UnannouncedIngestor // of Ingest
	Users               Users               // of Tokens
	DeviceShadows       deviceShadows       // of Shadows
	ScopeGuard          scopeGuard          // of Guard
	SignatureGuard      signatureGuard      // of Guard
	StrictGuard         strictGuard         // of Guard
}

func newAbilities(b *Backend) Abilities {
	a := b.Abilities
	a.AlertEnds = ability.Of(a.AlertEnds, b.Watch)
	a.AlertRules = ability.Of(a.AlertRules, b.Fleet)
	a.AttributesReview = ability.Of(a.AttributesReview, b.Settings)
	a.BackupReports = ability.Of(a.BackupReports, b.Backups)
	a.DatabaseObjects = ability.Of(a.DatabaseObjects, b.Database)
	a.DecodedIngestor = ability.Of(a.DecodedIngestor, b.Ingest)
	a.DeviceSorter = ability.Of(a.DeviceSorter, b.Reader)
	a.FinalCounter = ability.Of(a.FinalCounter, b.Commands)
	a.FitnessProbe = ability.Of(a.FitnessProbe, b.Probes)
	a.MappingTester = ability.Of(a.MappingTester, b.Mappings)
	a.Publisher = ability.Of(a.Publisher, b.Topics)
	a.QuarantineReplayer = ability.Of(a.QuarantineReplayer, b.Quarantine)
	a.RetentionResumer = ability.Of(a.RetentionResumer, b.Retention)
	a.Rules = ability.Of(a.Rules, b.Fleet)
	a.SecretFields = ability.Of(a.SecretFields, b.Settings)
	a.SensorLister = ability.Of(a.SensorLister, b.Fleet)
	a.SettingsReview = ability.Of(a.SettingsReview, b.Settings)
	a.SiteTrust = ability.Of(a.SiteTrust, b.Sites)
	a.UnannouncedIngestor = ability.Of(a.UnannouncedIngestor, b.Ingest)
	a.Users = ability.Of(a.Users, b.Tokens)
	a.DeviceShadows = ability.Of(a.DeviceShadows, b.Shadows)
	a.ScopeGuard = ability.Of(a.ScopeGuard, b.Guard)
	a.SignatureGuard = ability.Of(a.SignatureGuard, b.Guard)
	a.StrictGuard = ability.Of(a.StrictGuard, b.Guard)
	return a
}
