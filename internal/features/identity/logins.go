package identity

import (
	"context"
	"fmt"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
)

// unproven asks a node for its clients that have not proven who they are.
var unproven = noderpc.Method[int, unprovenClients]{Name: "unproven"}

type unprovenClients struct {
	Some []string
	N    int
}

const unprovenShown = 5

func (b *Service) serveLogins() {
	unproven.Handle(b.Nodes, func(_ context.Context, most int) (out unprovenClients, _ error) {
		if m := b.MQTT(); m != nil {
			out.Some, out.N = m.Broker.Unproven(most)
		}
		return out, nil
	})
}

// DeviceLogins is what the cluster asks now.
func (b *Service) DeviceLogins(ctx context.Context) (v1.DeviceLogins, error) {
	text := b.Documents.Texts(ctx, devices.Settings)[devices.Settings]
	mode, err := devices.ParseMode(text)
	if err != nil {
		return v1.DeviceLogins{}, err
	}
	out := v1.DeviceLogins{Mode: string(mode), Some: []string{}}
	if text == devices.LearnUsers {
		out.Mode = text
	}
	ctx, cancel := context.WithTimeout(ctx, coordinator.ConnectionsTimeout)
	defer cancel()
	for _, a := range unproven.AskAll(ctx, b.Nodes, b.Reachable(), unprovenShown) {
		if a.Err != nil {
			return out, &apitype.UnavailableError{Reason: a.Peer + " did not report its connected clients", Err: a.Err}
		}
		out.Unproven += a.Value.N
		out.Some = append(out.Some, a.Value.Some...)
	}
	out.Some = out.Some[:min(len(out.Some), unprovenShown)]
	return out, nil
}

// missRights is an error if clients have used topics that are not theirs, and no policy says that they may.
func (b *Service) missRights(ctx context.Context) error {
	texts := b.Documents.Texts(ctx, policy.Kind)
	if none, dry := policy.Open(texts); !none && !dry || b.Login.Mode() == devices.Required {
		return nil
	}
	for name, text := range texts {
		if rules, _ := policy.Describe(text); rules > 0 && !policy.Auto(text) {
			return fmt.Errorf("policy %s is a dry run and grants nothing, so devices would be confined to their own topics: enforce it, or set force: %w", name, v1.ErrConflict)
		}
	}
	all, err := b.Broker.Refusals(ctx, "")
	if err != nil || len(all) == 0 {
		return err
	}
	clients := map[string]bool{}
	for i := range all {
		clients[all[i].Client] = true
	}
	return fmt.Errorf("%d clients would be denied access outside their default permissions, for example %s: %s %s. Add the rules listed by `sluice policy refusals`, or set force: %w",
		len(clients), all[0].Client, all[0].Action, all[0].Topic, v1.ErrConflict)
}

// SetDeviceLogins changes that, for all nodes and without a restart. Unless force is set, required is an
// ErrConflict while clients are connected that it would keep out.
func (b *Service) SetDeviceLogins(ctx context.Context, mode string, force bool) error {
	m, err := devices.ParseMode(mode)
	if err != nil {
		return fmt.Errorf("%w: %w", err, v1.ErrInvalid)
	}
	if m == devices.Required && !force {
		now, err := b.DeviceLogins(ctx)
		if err != nil {
			return err
		}
		if now.Unproven > 0 {
			return fmt.Errorf("%d connected clients have not presented a device credential and would be locked out, for example %s: register them, let them reconnect in learn mode, or set force: %w",
				now.Unproven, strings.Join(now.Some, ", "), v1.ErrConflict)
		}
		if err := b.missRights(ctx); err != nil {
			return err
		}
	}
	text := string(m) // also Off, because a node on a network refuses to start while no mode is set
	if mode == devices.LearnUsers {
		text = mode
	}
	if err := b.Documents.Change(ctx, devices.Settings, devices.Settings, func(string) (string, error) { return text, nil }); err != nil {
		return err
	}
	return b.AwaitSettings(ctx, devices.Settings)
}
