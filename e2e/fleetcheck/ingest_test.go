package fleetcheck

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/reference"
	"github.com/sluice-iot/sluice/bench/usage"
)

func reporting(d *reference.Device) bool { return d.Live != nil }

func (c *cluster) load(t *testing.T, f reference.Fleet) {
	used, err := usage.Measure(c.Nodes(), func() error { return c.sendHistory(t.Context(), f) })
	printRow("Load the history", used, err)
	must(t, err)
}

// sendHistory also sends the first live message of each device.
func (c *cluster) sendHistory(ctx context.Context, f reference.Fleet) (err error) {
	const batchBytes = 1 << 20
	var batch, tagged []byte
	sendAbove := func(size int) {
		if len(batch) <= size {
			return
		}
		if err == nil {
			_, err = c.api.Publish(ctx, batch, "")
		}
		batch = nil
	}
	for d, m := range f.Arrivals() {
		if m.Tags != "" {
			tagged = d.AppendLines(tagged, m)
			continue
		}
		batch = d.AppendJSON(batch, m)
		sendAbove(batchBytes)
	}
	for _, d := range f.Where(reporting) {
		batch = d.AppendLive(batch, time.Now())
		sendAbove(batchBytes)
	}
	if sendAbove(0); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(c.dir, "tagged"), tagged, 0o600); err != nil {
		return err
	}
	_, err = c.shell(ctx, `curl -fsS 'http://127.0.0.1:8080/write?precision=s' --data-binary @tagged`)
	return err
}

// rotation lets successive loads continue with the next devices.
type rotation struct {
	devices reference.Fleet
	sent    int
}

func (r *rotation) device(i int) *reference.Device { return r.devices[(r.sent+i)%len(r.devices)] }
func (r *rotation) ID(i int) string                { return r.device(i).ID }

func (r *rotation) AppendMessage(b []byte, i int, at time.Time) []byte {
	return r.device(i).AppendLive(b, at)
}

// startIngest publishes over MQTT. stop returns a check that each acknowledged message is stored once.
func (c *cluster) startIngest(t *testing.T, f reference.Fleet) (stop func() check) {
	const intervalSeconds, rateMin = 120, 25 // each device stays within the demo dashboard's five minutes
	source := &rotation{devices: f.Where(reporting)}
	load := bench.Load{
		Addrs: []string{c.Nodes()[len(c.Nodes())-1].MQTT}, Connections: 1, Window: 1000, Duration: time.Second,
		Devices: len(source.devices), Rate: float64(max(rateMin, len(source.devices)/intervalSeconds)), Source: source,
	}
	var stopping atomic.Bool
	var g errgroup.Group
	g.Go(func() error {
		for !stopping.Load() {
			res, err := bench.Run(t.Context(), load)
			if err != nil {
				return err
			}
			if res.Acked != res.Published {
				return fmt.Errorf("only %d of %d live messages were acknowledged", res.Acked, res.Published)
			}
			source.sent += int(res.Acked)
		}
		return nil
	})
	t.Cleanup(func() { g.Wait() })
	return func() check {
		stopping.Store(true)
		must(t, g.Wait())
		return check{
			name:   "Every live message is stored once",
			script: "sluice query --by sensor --sensor battery --step all --agg count",
			want:   matches(` battery %d$`, len(source.devices)+source.sent),
		}
	}
}
