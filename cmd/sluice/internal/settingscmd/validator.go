package settingscmd

import (
	"context"
	"crypto/rand"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/features/alerts/notify"
	"github.com/sluice-iot/sluice/internal/features/apply/kinds"
	"github.com/sluice-iot/sluice/internal/features/connectors"
	"github.com/sluice-iot/sluice/internal/features/identity/people"
	"github.com/sluice-iot/sluice/internal/features/peers"
	"github.com/sluice-iot/sluice/internal/features/tables"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/secretbox"
	"github.com/sluice-iot/sluice/shard/detection"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// fixedState is a meta group whose state never changes.
type fixedState struct{ state *meta.State }

func (g fixedState) State() *meta.State       { return g.state }
func (fixedState) Watch() <-chan struct{}     { return nil }
func (fixedState) Sync(context.Context) error { return nil }
func (fixedState) IsLeader() bool             { return false }
func (fixedState) Leader() string             { return "" }

// newValidator runs the checks of a node on an empty cluster of this release, which has only the named policies.
func newValidator(policies []string) kinds.Declared {
	existing := map[string]string{}
	for _, name := range policies {
		existing[name] = "dry_run: true"
	}
	group := fixedState{&meta.State{Shards: 1, Feature: feature.Latest, Settings: map[string]meta.Documents{
		policy.Kind:    {Texts: existing},
		detection.Kind: {Texts: map[string]string{detection.Document: "{}"}},
	}}}
	logger := slog.New(slog.DiscardHandler)
	keys := secretbox.Keyring{rand.Text()}
	documents := settings.New(logger, group, nil, kinds.SettingDocuments(kinds.SettingParts{
		Keys:       keys,
		Mapper:     mapping.New(nil),
		People:     new(people.Directory),
		Connectors: connectors.NewManager(logger, prometheus.NewRegistry()).Kind,
	})...)
	return kinds.OfflineSettings(group, documents, kinds.SettingServices{
		Receivers:  notify.NewValidator(group, documents, keys),
		Connectors: &connectors.Service{Settings: documents},
		Tables:     &tables.Service{Documents: documents},
		Peers:      &peers.Service{Deps: peers.Deps{Control: &detection.Control{Documents: documents}}},
	})
}
