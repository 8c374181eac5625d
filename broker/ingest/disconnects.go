package ingest

import (
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/protocol/resend"
	"github.com/sluice-iot/sluice/internal/protocol/stamp"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// disconnectPause follows each report, so that a node adds at most 40 log entries a second for any number of clients.
	// Devices sleep for longer than a turn through all shards takes.
	disconnectPause = 25 * time.Millisecond
	// disconnectBytesMax holds about 4,000 disconnects for a shard.
	disconnectBytesMax = 64 << 10
	// disconnectPatience is how long a report is retried. It covers an election.
	disconnectPatience = 30 * time.Second
)

// disconnects reports orderly disconnects to the shards. Without its report, a connection counts as broken.
type disconnects struct {
	router  Router
	dropped func()

	mu      sync.Mutex
	queue   []*disconnectReport
	open    map[telemetry.ShardID]*disconnectReport // queued, and not sent before
	timer   *time.Timer                             // nil while idle
	stopped bool
}

type disconnectReport struct {
	shard   telemetry.ShardID
	request []byte
	created time.Time
}

// Disconnected tells the shards that have messages of an MQTT connection that its client has received all acknowledgements.
// It does not block.
func (i *Intake) Disconnected(client string, last telemetry.Transmission, shards telemetry.ShardMask) {
	p := i.pipeline.Load()
	if p == nil || !stamp.ReportsDisconnect(client) {
		return
	}
	d := resend.Disconnect{Sender: stamp.SenderHash(client), Connection: last.Connection, Sequence: last.Sequence}
	for id := range telemetry.ShardID(p.homes.Load().count) {
		if shards&telemetry.MaskOf(id) != 0 {
			p.disconnects.add(id, d)
		}
	}
}

func (ds *disconnects) add(id telemetry.ShardID, d resend.Disconnect) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	r := ds.open[id]
	if r == nil {
		r = &disconnectReport{shard: id, request: readings.DisconnectsRequest(), created: time.Now()}
		ds.open[id] = r
		ds.enqueue(r)
	}
	if len(r.request) >= disconnectBytesMax {
		ds.dropped()
		return
	}
	r.request = d.Append(r.request)
}

// enqueue requires mu.
func (ds *disconnects) enqueue(r *disconnectReport) {
	ds.queue = append(ds.queue, r)
	if ds.timer == nil {
		ds.timer = time.AfterFunc(0, ds.send)
	}
}

func (ds *disconnects) send() {
	r := ds.take()
	if r == nil {
		return
	}
	ds.router.Propose(r.shard, rpc.Proposal{Data: r.request}, func(_ rpc.Answer, err error) {
		if err != nil {
			ds.retry(r)
		}
	})
}

// take returns the next report and schedules the one after it, or returns nil.
func (ds *disconnects) take() *disconnectReport {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	if len(ds.queue) == 0 || ds.stopped {
		ds.timer = nil
		return nil
	}
	r := ds.queue[0]
	ds.queue = ds.queue[1:]
	if ds.open[r.shard] == r {
		delete(ds.open, r.shard)
	}
	ds.timer.Reset(disconnectPause)
	return r
}

func (ds *disconnects) retry(r *disconnectReport) {
	if time.Since(r.created) > disconnectPatience {
		ds.dropped()
		return
	}
	ds.mu.Lock()
	defer ds.mu.Unlock()
	ds.enqueue(r)
}

func (ds *disconnects) stop() {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	ds.stopped = true
}
