package node

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/api/v1/alertapi"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/features/alerts/notify"
	"github.com/sluice-iot/sluice/internal/features/backup/host"
	"github.com/sluice-iot/sluice/internal/features/commands"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
)

// isolated reports whether the cluster is a copy for a rehearsal. The answer is final once the node has joined. Whatever
// acts on devices must check it, and whatever acts on other systems must check staysInside.
func (n *node) isolated() bool { return n.cfg.Cluster.Isolated || host.Isolated(n.meta.State()) }

// staysInside reports whether the cluster must not act on other systems: it is isolated, or restored and not yet resumed.
func (n *node) staysInside() bool { return n.isolated() || host.Paused(n.meta.State()) }

// actOutside calls run once the cluster may act on other systems, unless ctx ends first. Only a restore onto empty nodes
// withdraws that permission, so run never has to stop for it.
func (n *node) actOutside(ctx context.Context, run func(context.Context)) {
	for {
		changed := n.meta.Watch()
		if !n.staysInside() {
			run(ctx)
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// checkIsolation returns an error in an isolated copy.
func (n *node) checkIsolation() error {
	if n.isolated() {
		return host.ErrIsolated
	}
	return nil
}

func (n *node) isolationAlarm() string {
	if n.cfg.Cluster.Isolated {
		return "node " + string(n.cfg.Node.ID) + " has cluster.isolated: it refuses devices, sends no notifications or commands, " +
			"runs no jobs, rollouts or connectors, and only reads the bucket"
	}
	if n.isolated() {
		return host.IsolationNotice
	}
	return ""
}

// isolatedLogin refuses all clients. A device would receive old messages from a copy, and lose its readings to it.
type isolatedLogin struct{ broker.Authenticator }

// Authenticate implements broker.Authenticator. Its error makes a device retry, which may lead it to the original.
func (isolatedLogin) Authenticate(context.Context, broker.Credentials) (broker.Identity, error) {
	return broker.Identity{}, broker.ErrUnavailable
}

// guardedCommands refuses new commands in an isolated copy, where no device could fetch them.
type guardedCommands struct {
	commands.Commands
	node *node
}

// Send implements commands.Commands.
func (g guardedCommands) Send(ctx context.Context, spec *commandstate.Spec, timeout time.Duration, device string) (commandstate.Outcome, *commandstate.Command, error) {
	if err := g.node.checkIsolation(); err != nil {
		return 0, nil, err
	}
	return g.Commands.Send(ctx, spec, timeout, device)
}

// SendAll implements commands.Commands.
func (g guardedCommands) SendAll(ctx context.Context, spec *commandstate.Spec, timeout time.Duration, set targetspec.Set) ([]string, []commandstate.Outcome, error) {
	if err := g.node.checkIsolation(); err != nil {
		return nil, nil, err
	}
	return g.Commands.SendAll(ctx, spec, timeout, set)
}

// guardedNotifications refuses test notifications in an isolated copy.
type guardedNotifications struct {
	*notify.Service
	node *node
}

// TestReceiver implements alerts.Notifications.
func (g guardedNotifications) TestReceiver(ctx context.Context, name string) (alertapi.ReceiverTest, error) {
	if err := g.node.checkIsolation(); err != nil {
		return alertapi.ReceiverTest{}, err
	}
	return g.Service.TestReceiver(ctx, name)
}
