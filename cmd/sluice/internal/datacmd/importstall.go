package datacmd

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/features/importer"
	"github.com/sluice-iot/sluice/internal/lib/obs"
)

const (
	// stallAfter is how long nothing may be acknowledged before the cluster is asked why.
	stallAfter = 10 * time.Second
	stallLook  = time.Second
)

// explainStalls says why an import waits, until stop is called: a cluster without a quorum takes
// connections, and then answers nothing.
func (c *ImportCmd) explainStalls(ctx context.Context, im *importer.Importer, w io.Writer) (stop func()) {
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
				fmt.Fprintf(w, "import stalled, waiting for acknowledgements: %s\n", why)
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
func (c *ImportCmd) unready(ctx context.Context) (why string) {
	ctx, cancel := context.WithTimeout(ctx, stallAfter)
	defer cancel()
	err := c.With(func(cl *client.Client) error { return cl.Ready(ctx) })
	if err == nil || ctx.Err() != nil {
		return ""
	}
	return obs.OneLine(err.Error())
}
