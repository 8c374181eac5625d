package backend

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/internal/apply"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// SettingServices own the kinds of settings that the Backend does not.
type SettingServices struct {
	Receivers interface {
		api.Notifications
		Definitions(context.Context) (map[string]v1.ReceiverRequest, error) // with secrets
	}
	Connectors interface {
		api.Connectors
		Definitions(context.Context, v1.ConnectorDirection) (map[string]v1.ConnectorConfig, error) // with secrets
	}
	Peers api.Peers
}

// declared implements api.Settings.
type declared struct {
	*Backend
	services SettingServices
	groups   *groupEditor // of one request
}

// DeclaredSettings returns the backend of sluice apply.
func (b *Backend) DeclaredSettings(services SettingServices) api.Settings {
	return declared{Backend: b, services: services}
}

func (d declared) Kinds() (list []v1.SettingKind) {
	for _, k := range d.kinds(nil) {
		list = append(list, k.SettingKind)
	}
	return list
}

func (d declared) Export(ctx context.Context, kind string) ([]v1.Setting, error) {
	if err := d.catchUp(ctx); err != nil {
		return nil, err
	}
	return d.kinds(nil).Export(ctx, kind)
}

// applyTimeout ends the waits for unresponsive nodes, one per change, before the client gives up.
const applyTimeout = 55 * time.Second

func (d declared) Apply(ctx context.Context, req *v1.ApplyRequest) (v1.ApplyResult, error) {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	if err := d.catchUp(ctx); err != nil {
		return v1.ApplyResult{}, err
	}
	result, err := apply.Run(ctx, d.Documents, func() apply.Kinds { return d.kinds(namedGroups(req)) }, req)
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
		return &api.UnavailableError{Reason: "this node cannot confirm that it has the latest settings", Err: err}
	}
	return nil
}
