// Package devcluster keeps an import path of release 4e0a2cd working.
//
// Deprecated: use [github.com/sluice-iot/sluice/bench/devcluster].
package devcluster

import (
	"context"
	"log/slog"

	"github.com/sluice-iot/sluice/bench/devcluster"
)

type (
	// Cluster is [devcluster.Cluster].
	Cluster = devcluster.Cluster
	// Node is [devcluster.Node].
	Node = devcluster.Node
	// NodeInfo is [devcluster.NodeInfo].
	NodeInfo = devcluster.NodeInfo
	// Options is [devcluster.Options].
	Options = devcluster.Options
)

// FreePorts calls [devcluster.FreePorts].
func FreePorts(n int) (int, error) { return devcluster.FreePorts(n) }

// Load calls [devcluster.Load].
func Load(dir string) ([]NodeInfo, error) { return devcluster.Load(dir) }

// Start calls [devcluster.Start].
func Start(ctx context.Context, logger *slog.Logger, opt Options) (*Cluster, error) {
	return devcluster.Start(ctx, logger, opt)
}
