package kinds

import (
	"context"
	"math"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/alerts"
	"github.com/sluice-iot/sluice/internal/features/alerts/notify"
	"github.com/sluice-iot/sluice/internal/features/apply"
	"github.com/sluice-iot/sluice/internal/features/clients"
	"github.com/sluice-iot/sluice/internal/features/connectors"
	"github.com/sluice-iot/sluice/internal/features/fleet"
	"github.com/sluice-iot/sluice/internal/features/identity"
	"github.com/sluice-iot/sluice/internal/features/mappings"
	"github.com/sluice-iot/sluice/internal/features/peers"
	"github.com/sluice-iot/sluice/internal/features/retention"
	"github.com/sluice-iot/sluice/internal/features/tables"
)

// Service has the services that own the kinds of settings.
type Service struct {
	*coordinator.Coordinator
	Alerting         *alerts.Service
	Broker           *clients.Service
	Fleet            *fleet.Service
	Identity         *identity.Service
	MappingService   *mappings.Service
	RetentionService *retention.Service
	// GrantsAccess reports whether a token or login is limited to a group. It may be nil.
	GrantsAccess func(group string) bool
}

// Serve answers the requests of other nodes.
func (b *Service) Serve() {
	b.serveComparisons()
}

// SettingServices own the kinds of settings that have state beyond their documents.
type SettingServices struct {
	Receivers  *notify.Service
	Connectors *connectors.Service
	Peers      *peers.Service
	Tables     *tables.Service
	// Jobs and Sites may be nil.
	Jobs  GroupJobs
	Sites interface {
		List(context.Context) ([]v1.Site, error)
	}
}

// Declared reads, reviews and applies declared settings.
type Declared struct {
	*Service
	services SettingServices

	// These belong to one attempt at a request.
	request *v1.ApplyRequest
	mode    apply.Mode
	groups  *groupEditor
}

// DeclaredSettings returns the backend of sluice apply.
func (b *Service) DeclaredSettings(services SettingServices) Declared {
	return Declared{Service: b, services: services}
}

// offline reports whether the backend only validates settings, and has no cluster.
func (b *Service) offline() bool { return b.Shards == nil }

// OfflineSettings returns a backend without devices or nodes. Only its Kinds and Plan may be called.
func OfflineSettings(group settings.Group, documents *settings.Settings, services SettingServices) Declared {
	cluster := &coordinator.Coordinator{Meta: loneGroup{group}, Documents: documents}
	devices := &fleet.Service{Coordinator: cluster}
	b := &Service{
		Coordinator:      cluster,
		Alerting:         &alerts.Service{Coordinator: cluster, Fleet: devices, ShadowBytesMax: math.MaxInt32},
		Broker:           &clients.Service{Coordinator: cluster},
		Fleet:            devices,
		Identity:         &identity.Service{Coordinator: cluster},
		MappingService:   &mappings.Service{Coordinator: cluster},
		RetentionService: &retention.Service{Coordinator: cluster},
	}
	return Declared{Service: b, services: services}
}

type loneGroup struct{ settings.Group }

func (loneGroup) Peers() []string { return nil }

// begin prepares one attempt at a request.
func (d Declared) begin(req *v1.ApplyRequest, mode apply.Mode) Declared {
	d.request = req
	d.mode = mode
	d.groups = newGroupEditor(d.Service, req)
	return d
}

func (d Declared) allKinds() apply.Kinds { return d.begin(&v1.ApplyRequest{}, apply.Declared).kinds() }

// Kinds describes the kinds of settings.
func (d Declared) Kinds() (list []v1.SettingKind) {
	for _, k := range d.allKinds() {
		k.Owners = true
		list = append(list, withHelp(k.SettingKind))
	}
	return list
}

// Export returns the settings of a kind, without secrets.
func (d Declared) Export(ctx context.Context, kind string) ([]v1.Setting, error) {
	if err := d.catchUp(ctx); err != nil {
		return nil, err
	}
	kinds := d.allKinds()
	list, err := kinds.Export(ctx, kind)
	if err != nil {
		return nil, err
	}
	owners, err := kinds.Owners(ctx, d.Documents, kind)
	for i := range list {
		list[i].Owners = owners[list[i].Name]
	}
	return list, err
}

// OwnedKinds lists the kinds of which an owner has settings.
func (d Declared) OwnedKinds(ctx context.Context, owner string) (names []string, _ error) {
	if err := d.catchUp(ctx); err != nil {
		return nil, err
	}
	ctx, _ = d.Documents.Begin(ctx) // reads all kinds at one moment
	kinds := d.allKinds()
	for _, k := range kinds {
		byName, err := kinds.Owners(ctx, d.Documents, k.Name)
		if err != nil {
			return nil, err
		}
		for _, owners := range byName {
			if slices.Contains(owners, owner) {
				names = append(names, k.Name)
				break
			}
		}
	}
	return names, nil
}

// applyTimeout ends the waits for unresponsive nodes, one per change, before the client gives up.
const applyTimeout = 55 * time.Second

// Apply makes the settings equal to those of a request.
func (d Declared) Apply(ctx context.Context, req *v1.ApplyRequest) (v1.ApplyResult, error) {
	return d.run(ctx, req, apply.Declared)
}

// Plan returns the changes of a request whose secrets are not known.
func (d Declared) Plan(ctx context.Context, req *v1.ApplyRequest) (v1.ApplyResult, error) {
	return d.run(ctx, req, apply.Blind)
}

// Preview returns the changes of a request with literal secrets.
func (d Declared) Preview(ctx context.Context, req *v1.ApplyRequest) (v1.ApplyResult, error) {
	return d.run(ctx, req, apply.Literal)
}

// Disown removes the owners of a setting.
func (d Declared) Disown(ctx context.Context, id v1.SettingID) error {
	return apply.Disown(ctx, d.Documents, id)
}

func (d Declared) run(ctx context.Context, req *v1.ApplyRequest, mode apply.Mode) (v1.ApplyResult, error) {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	if mode != apply.Literal { // the change that follows a preview reports a missing quorum
		if err := d.catchUp(ctx); err != nil {
			return v1.ApplyResult{}, err
		}
	}
	result, err := apply.Run(ctx, d.Documents, func() apply.Session {
		attempt := d.begin(req, mode)
		return apply.Session{Kinds: attempt.kinds(), Mode: mode, Review: attempt.review}
	}, req)
	return result, coordinator.AsInvalid(err)
}

// catchUp keeps an isolated node from exporting outdated settings, or from reporting that nothing differs.
func (d Declared) catchUp(ctx context.Context) error {
	if _, err := d.ShardCount(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, coordinator.DecisionTimeout)
	defer cancel()
	if _, err := d.Documents.Version(ctx, ""); err != nil {
		return &apitype.UnavailableError{Reason: "this node cannot confirm that it has the latest settings", Err: err}
	}
	return nil
}
