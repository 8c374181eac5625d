package faults

import (
	"context"
	"path/filepath"
	"syscall"
	"time"

	"github.com/sluice-iot/sluice/e2e/stock"
)

const (
	stockFaultMax = 10 * time.Minute // includes the fault itself
	stockCheckMax = 90 * time.Second // a bridge waits up to 30 s before it reconnects
)

// withStockClients runs a fault while third-party clients send over lossy links, and compares their records afterwards.
func withStockClients(strike func(context.Context, *Run) error) func(context.Context, *Run) error {
	return func(ctx context.Context, r *Run) error {
		ctx, cancel := context.WithTimeout(ctx, stockFaultMax)
		defer cancel()
		cfg := stock.Config{Binary: r.cfg.Binary, Dir: filepath.Join(r.dir, "stock"), Nodes: r.Cluster.Nodes()}
		if r.db != nil {
			cfg.Database = r.db.direct
		}
		clients, err := stock.Start(ctx, cfg)
		if err != nil {
			return err
		}
		defer clients.Close()
		clients.LosePackets()
		fault := func(ctx context.Context) error { return strike(ctx, r) }
		for _, step := range []func(context.Context) error{clients.AwaitLosses, fault, r.ready, clients.Finish} {
			if err := step(ctx); err != nil {
				return err
			}
		}
		ctx, cancelCheck := context.WithTimeout(ctx, stockCheckMax)
		defer cancelCheck()
		r.note, err = clients.Check(ctx)
		return err
	}
}

func pauseUnderPaho(ctx context.Context, r *Run) error {
	ctx, cancel := context.WithTimeout(ctx, stockFaultMax)
	defer cancel()
	nodes := r.Cluster.Nodes()
	victim := r.rng.IntN(len(nodes))
	defer func() { _ = nodes[victim].Signal(syscall.SIGCONT) }() // in case the clients were killed first
	r.strikes()
	return stock.Pause(ctx, stock.Config{Dir: filepath.Join(r.dir, "stock")}, nodes[victim], nodes[(victim+1)%len(nodes)])
}
