package sim

import (
	"context"
	"time"

	devices "github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// bury has a device publish for a while, and deletes it with its data.
func (w *world) bury(name string) {
	d := &device{w: w, name: name, acked: map[int64]bool{}}
	ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Second)
	d.run(ctx, 0)
	cancel()
	time.Sleep(time.Second) // the last ones are on their way
	ctx, cancel = context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	_, err := w.nodes[0].router.Once(ctx, telemetry.ShardOf(name, w.shards), devices.ID{}, machine.Delete([]string{name}, true))
	if err != nil || d.count() == 0 {
		w.t.Fatalf("delete %s, which has sent %d: %v", name, d.count(), err)
	}
}

// erased waits until no file has anything of a device, and looks for it in the answers.
func (w *world) erased(name string) {
	id := telemetry.ShardOf(name, w.shards)
	for _, n := range w.hostsOf(id) {
		for end := time.Now().Add(healMax); w.rows(n, id, name) > 0; time.Sleep(100 * time.Millisecond) {
			if time.Now().After(end) {
				w.t.Errorf("%s has %d rows of %s %v after everything was healed: %v", n.peer, w.rows(n, id, name), name, healMax, n.host.KeptRows())
				break
			}
		}
	}
	d := &device{w: w, name: name}
	for _, err := range d.judge(w.nodes[0]) { // of what was never sent
		w.t.Error(err)
	}
}

func (w *world) rows(n *node, id telemetry.ShardID, name string) (rows int) {
	n.must(n.files.Each(w.t.Context(), id, func(b *telemetry.Batch) error {
		for i := range b.Rows {
			if b.Devices[b.Rows[i].Device] == name {
				rows++
			}
		}
		return nil
	}))
	return rows
}
