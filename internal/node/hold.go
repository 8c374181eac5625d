package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/broker/pubsub"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/features/connectors"
	"github.com/sluice-iot/sluice/internal/features/hold"
	holdstate "github.com/sluice-iot/sluice/internal/features/hold/state"
	"github.com/sluice-iot/sluice/internal/features/retention"
	"github.com/sluice-iot/sluice/internal/features/tables"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/shard/device/session"
)

const (
	// holdFile has the holdstate.Cause of a loss that this node has noticed while it had no quorum to report it to.
	holdFile = "hold.pending"
	// holdInterval matters only until the leader has listed a hold once.
	holdInterval = time.Second
	holdTimeout  = time.Minute
)

func (n *node) hold() holdstate.Record {
	return holdstate.Parse(n.meta.State().Settings[holdstate.Name].Texts[holdstate.Name])
}

func (n *node) withheldBefore() int64 { return n.hold().Before() }

func (n *node) holds() hold.Service {
	return hold.Service{Coordinator: n.coordinator, Jobs: n.jobs, Outside: n.outsideSystems}
}

// outsideSystems implements hold.Service.Outside.
func (n *node) outsideSystems() (items []v1.HeldItem) {
	documents := n.meta.State().Settings
	for kind, setting := range map[string]string{
		holdstate.KindSource:   connectors.SettingsKind(v1.ConnectorSource),
		holdstate.KindSink:     connectors.SettingsKind(v1.ConnectorSink),
		holdstate.KindReceiver: alertlog.ReceiversSettings,
	} {
		for name := range documents[setting].Texts {
			items = append(items, v1.HeldItem{Kind: kind, Name: name})
		}
	}
	for name := range documents[tables.Kind].Texts {
		items = append(items, v1.HeldItem{Kind: holdstate.KindSink, Name: tables.Kind + " " + name})
	}
	if n.alerts.Webhook() != nil {
		items = append(items, v1.HeldItem{Kind: holdstate.KindReceiver, Name: "alerts.webhook"})
	}
	for name, endpoint := range map[string]string{
		"archive":  n.cfg.ArchiveBucket().Endpoint,
		"tier":     n.cfg.tierBucket().Endpoint,
		"firmware": n.cfg.firmwareBucket().Endpoint,
	} {
		if endpoint != "" {
			items = append(items, v1.HeldItem{Kind: holdstate.KindBucket, Name: name})
		}
	}
	return items
}

// rolledBack begins a hold, unless one covers a rollback that was detected at a time.
func (n *node) rolledBack(ctx context.Context, detected time.Time) error {
	return n.beginHold(ctx, holdstate.Rollback, n.sys.clock.Wall(n.started), detected)
}

var errCovered = errors.New("a hold covers this event")

// beginHold begins a hold, unless one covers the event. The times are those of holdstate.Record.Covers.
func (n *node) beginHold(ctx context.Context, cause holdstate.Cause, started, detected time.Time) error {
	err := n.settings.Change(ctx, holdstate.Name, holdstate.Name, func(text string) (string, error) {
		old := holdstate.Parse(text)
		if old.Covers(started, detected) {
			return "", errCovered
		}
		return holdstate.Record{Since: n.sys.clock.Micros(time.Now()), Cause: cause, Outside: old.PausesOutside()}.Text(), nil
	})
	if err != nil && !errors.Is(err, errCovered) {
		return fmt.Errorf("begin a hold: %w", err)
	}
	return n.meta.Sync(ctx)
}

// deferHold makes the cluster begin a hold when this node joins it next.
func (n *node) deferHold(cause holdstate.Cause) error {
	return vfs.ReplaceFile(filepath.Join(n.cfg.Node.Data, holdFile), []byte(cause), 0o640)
}

// beginDeferredHold comes before this node's replicas are opened.
func (n *node) beginDeferredHold(ctx context.Context) error {
	path := filepath.Join(n.cfg.Node.Data, holdFile)
	cause, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	started := n.sys.clock.Wall(n.started)
	begin := func() error {
		if err := n.beginHold(ctx, holdstate.Cause(cause), started, started); err != nil || holdstate.Cause(cause) != holdstate.Rollback {
			return err
		}
		return n.pauseRetention(ctx)
	}
	for begin() != nil { // the quorum may be lost again
		if !retry.Wait(ctx, holdInterval) {
			return ctx.Err()
		}
	}
	return os.Remove(path)
}

// pauseRetention is for a rollback that peers have revealed, which may have undone changes to rules and groups.
func (n *node) pauseRetention(ctx context.Context) error {
	if n.meta.State().Settings[retention.Kind].Texts[retention.Kind] == "" {
		return nil
	}
	return n.settings.Change(ctx, retention.Kind, retention.Paused, func(string) (string, error) { return retention.AfterRollback, nil })
}

// watchHold reports replicas that have diverged, and keeps the alarm on the leader of the meta group, until ctx ends.
func (n *node) watchHold(ctx context.Context) {
	var described int64 // the hold of the alarm
	diverged := n.host.Diverged()
	for retry.Wait(ctx, holdInterval) {
		round, cancel := context.WithTimeout(ctx, holdTimeout)
		now := n.host.Diverged()
		isNew := func(text string) bool { return !slices.Contains(diverged, text) }
		if !slices.ContainsFunc(now, isNew) || n.rolledBack(round, n.sys.clock.Wall(time.Now())) == nil {
			diverged = now
		}
		if before := n.withheldBefore(); before == 0 || !n.meta.IsLeader() {
			described = 0
			n.holdNotice.Store(nil)
		} else if before != described && n.describeHold(round) == nil { // unavailable shards have their own alarm
			described = before
		}
		cancel()
	}
}

// describeHold ends a hold that withholds nothing.
func (n *node) describeHold(ctx context.Context) error {
	list, err := n.holds().Hold(ctx)
	if err != nil {
		return err
	}
	if len(list.Totals) == 0 {
		return n.holds().Resume(ctx, &v1.ResumeRequest{Since: list.Since})
	}
	n.holdNotice.Store(new(hold.DescribeHold(&list)))
	return nil
}

func (n *node) holdAlarm() string {
	if text := n.holdNotice.Load(); text != nil && n.withheldBefore() != 0 {
		return *text
	}
	return ""
}

// withholdingHub keeps the retained messages of a hold from the devices that subscribe.
type withholdingHub struct {
	*pubsub.Hub
	node *node
}

// Retained implements broker.Cluster.
func (h withholdingHub) Retained(ctx context.Context, c *session.Cursor) ([]*session.Message, error) {
	if h.node.withheldBefore() == 0 {
		return h.Hub.Retained(ctx, c)
	}
	before := *c
	before.Rest = slices.Clone(c.Rest)
	found, readErr := h.Hub.Retained(ctx, c)
	if len(found) == 0 {
		return nil, readErr
	}
	found, err := holdstate.Filter(ctx, h.node.router, h.node.meta.Shards(), c, found)
	if err != nil {
		*c = before
		return nil, err
	}
	return found, readErr
}
