package operations

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/internal/lib/obs"
)

// logLevelForMax keeps a typing error from being for ever.
const logLevelForMax = 30 * 24 * time.Hour

var logLevel = noderpc.Method[v1.LogChange, v1.LogLevel]{Name: "log level"}

func (b *Service) serveLogLevel() {
	logLevel.Handle(b.Nodes, func(_ context.Context, c v1.LogChange) (v1.LogLevel, error) { return b.logLevel(&c) })
}

// logLevel changes this node's own log, unless c has no level, and says what it writes.
func (b *Service) logLevel(c *v1.LogChange) (out v1.LogLevel, err error) {
	if b.Log == nil {
		return out, errors.New("the node does not control this process's logger")
	}
	if c.Level != "" {
		level, while, err := readLogChange(c)
		if err != nil {
			return out, err
		}
		said := b.Logger.Enabled(context.Background(), slog.LevelInfo)
		if said {
			b.Logger.Info("changing log level", "to", c.Level, "for", while)
		}
		b.Log.SetLevel(level, while)
		if !said {
			b.Logger.Info("log level changed", "to", c.Level, "for", while)
		}
	}
	level, until := b.Log.Level()
	out.Level = strings.ToLower(level.String())
	if !until.IsZero() {
		t := v1.Time(clock.Micros(until))
		out.Until = &t
	}
	return out, nil
}

// LogLevels tells the level of every node, after change if that is not nil.
// ErrInvalid for a change that cannot be made anywhere.
// It asks the members that gossip knows, so that it works
// without a quorum and before there is a cluster.
func (b *Service) LogLevels(ctx context.Context, change *v1.LogChange) ([]v1.LogLevel, error) {
	members := b.Members()
	if change == nil {
		change = &v1.LogChange{}
	} else {
		if _, _, err := readLogChange(change); err != nil {
			return nil, err
		}
		for _, id := range change.Nodes {
			if !slices.ContainsFunc(members, func(m gossip.Member) bool { return m.Node == id }) {
				return nil, fmt.Errorf("unknown node %s: %w", id, v1.ErrInvalid)
			}
		}
		if len(change.Nodes) > 0 {
			members = slices.DeleteFunc(members, func(m gossip.Member) bool { return !slices.Contains(change.Nodes, m.Node) })
		}
	}
	peers := make([]string, len(members))
	for i, m := range members {
		peers[i] = m.Peer
	}
	ctx, cancel := context.WithTimeout(ctx, coordinator.ReportTimeout)
	defer cancel()
	out := make([]v1.LogLevel, len(members))
	for i, a := range logLevel.AskAll(ctx, b.Nodes, peers, *change) {
		out[i] = a.Value
		out[i].Node = members[i].Node
		if a.Err != nil {
			out[i].Error = obs.OneLine(a.Err.Error())
		}
	}
	slices.SortFunc(out, func(x, y v1.LogLevel) int { return cmp.Compare(x.Node, y.Node) })
	return out, nil
}

func readLogChange(c *v1.LogChange) (level slog.Level, while time.Duration, err error) {
	if level, err = obs.ParseLevel(c.Level); err != nil {
		return level, 0, fmt.Errorf("%w: %w", err, v1.ErrInvalid)
	}
	if c.For != "" {
		if while, err = duration.Parse(c.For); err != nil || while < time.Second || while > logLevelForMax {
			return level, 0, fmt.Errorf("invalid duration %q in field for: use 1s to 30d, or omit it: %w", c.For, v1.ErrInvalid)
		}
	}
	return level, while, nil
}
