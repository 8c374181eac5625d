package backend

import (
	"context"
	"math"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/features/apply"
	"github.com/sluice-iot/sluice/internal/server"
)

// SettingServices own the kinds of settings that the Backend does not.
type SettingServices struct {
	Receivers interface {
		server.Notifications
		Definitions(context.Context) (map[string]v1.ReceiverRequest, error) // with secrets
	}
	Connectors interface {
		server.Connectors
		Definitions(context.Context, v1.ConnectorDirection) (map[string]v1.ConnectorConfig, error) // with secrets
	}
	Peers server.Peers
	// Jobs and Sites may be nil.
	Jobs  GroupJobs
	Sites interface {
		List(context.Context) ([]v1.Site, error)
	}
	// Sinks may be nil. Deleting a sink then always requires confirmation.
	Sinks interface {
		Undelivered(ctx context.Context, sink string) (uint64, error)
	}
}

// declared implements api.Settings.
type declared struct {
	*Backend
	services SettingServices

	// These belong to one attempt at a request.
	request *v1.ApplyRequest
	mode    apply.Mode
	groups  *groupEditor
}

// DeclaredSettings returns the backend of sluice apply.
func (b *Backend) DeclaredSettings(services SettingServices) server.Settings {
	return declared{Backend: b, services: services}
}

// offline reports whether the backend only validates settings, and has no cluster.
func (b *Backend) offline() bool { return b.Shards == nil }

// OfflineSettings returns a backend without devices or nodes. Only its Kinds and Plan may be called.
func OfflineSettings(group settings.Group, documents *settings.Settings, services SettingServices) server.Settings {
	b := &Backend{Config: Config{ShadowBytesMax: math.MaxInt32}, Deps: Deps{Meta: loneGroup{group}, Documents: documents}}
	return declared{Backend: b, services: services}
}

type loneGroup struct{ settings.Group }

func (loneGroup) Peers() []string { return nil }

// begin prepares one attempt at a request.
func (d declared) begin(req *v1.ApplyRequest, mode apply.Mode) declared {
	d.request = req
	d.mode = mode
	d.groups = newGroupEditor(d.Backend, req)
	return d
}

func (d declared) allKinds() apply.Kinds { return d.begin(&v1.ApplyRequest{}, apply.Declared).kinds() }

func (d declared) Kinds() (list []v1.SettingKind) {
	for _, k := range d.allKinds() {
		k.Owners = true
		list = append(list, withHelp(k.SettingKind))
	}
	return list
}

func (d declared) Export(ctx context.Context, kind string) ([]v1.Setting, error) {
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

func (d declared) OwnedKinds(ctx context.Context, owner string) (names []string, _ error) {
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

func (d declared) Apply(ctx context.Context, req *v1.ApplyRequest) (v1.ApplyResult, error) {
	return d.run(ctx, req, apply.Declared)
}

func (d declared) Plan(ctx context.Context, req *v1.ApplyRequest) (v1.ApplyResult, error) {
	return d.run(ctx, req, apply.Blind)
}

func (d declared) Preview(ctx context.Context, req *v1.ApplyRequest) (v1.ApplyResult, error) {
	return d.run(ctx, req, apply.Literal)
}

func (d declared) Disown(ctx context.Context, id v1.SettingID) error {
	return apply.Disown(ctx, d.Documents, id)
}

func (d declared) run(ctx context.Context, req *v1.ApplyRequest, mode apply.Mode) (v1.ApplyResult, error) {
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
	return result, refused(err)
}

// catchUp keeps an isolated node from exporting outdated settings, or from reporting that nothing differs.
func (d declared) catchUp(ctx context.Context) error {
	if _, err := d.fleetShards(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, decideMax)
	defer cancel()
	if _, err := d.Documents.Version(ctx, ""); err != nil {
		return &server.UnavailableError{Reason: "this node cannot confirm that it has the latest settings", Err: err}
	}
	return nil
}
