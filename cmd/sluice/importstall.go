package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/importer"
	"github.com/sluice-iot/sluice/internal/obs"
)

const (
	// stallAfter is how long nothing may be acknowledged before the cluster is asked why.
	stallAfter = 10 * time.Second
	stallLook  = time.Second
)

// explainStalls says why an import waits, until stop is called: a cluster without a quorum takes
// connections, and then answers nothing.
func (c *importCmd) explainStalls(ctx context.Context, im *importer.Importer, b *bar) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(stallLook)
		defer tick.Stop()
		acked, since, said := int64(0), time.Now(), ""
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			if n := im.Progress().Messages; n != acked {
				acked, since, said = n, time.Now(), ""
			}
			if time.Since(since) < stallAfter {
				continue
			}
			if why := c.unready(ctx); why != "" && why != said {
				b.clear()
				fmt.Fprintf(stderr, "nothing is acknowledged, and the import waits: %s\n", why)
				said = why
			}
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// unready is what the node says that it lacks, "" if it can take publishes.
func (c *importCmd) unready(ctx context.Context) (why string) {
	ctx, cancel := context.WithTimeout(ctx, stallAfter)
	defer cancel()
	err := c.with(func(cl *client.Client) error { return cl.Ready(ctx) })
	if err == nil || ctx.Err() != nil {
		return ""
	}
	return obs.OneLine(err.Error())
}
