package plan

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/store/postgres"
)

const storeTimescale = "timescaledb"

// Rules of store/postgres (docs/guides/database.md).
const (
	chunkRows        = 100e6 // of a chunk that is written as rows
	windowRowsMin    = 24    // reporting intervals in a window, below which series are written as rows
	batchRowsMax     = 1000
	slowBatchRowsMax = 120  // of rows that are compressed beside a batch window
	windowRowsMax    = 32e6 // per shard
	batchWindowMax   = 3600
	// Disk per waiting reading: the log and two snapshots on every replica, and sorted runs on the leader.
	windowReplicaBytes = 3 * 15
	windowLeaderBytes  = 30
)

// Limits of one server. These are choices.
const (
	serverDiskMax = 64 * tib // the largest volume of the major clouds
	jobBusyMax    = 0.75     // of the one core of a job; it needs the rest to catch up
)

// suggestedWindow is assumed if one server cannot take the fleet as rows.
const suggestedWindow Span = 15 * 60

// DatabaseServer is the load on the database.
type DatabaseServer struct {
	Columnar bool    `json:"columnar"`
	Cores    float64 `json:"cores_used"`
	WAL      Bytes   `json:"wal_bytes_per_second"`
	Disk     Bytes   `json:"disk_bytes"`
	// BatchWindow is the store.batch_window that the plan assumes.
	BatchWindow Span `json:"batch_window_seconds,omitempty"`
	// Servers is more than 1 if the fleet has to be divided among clusters.
	Servers int `json:"servers"`
}

// batchWindow returns the configured window in seconds, or else the suggested one if that needs fewer servers,
// or as many without overloading a job.
func (c Config) batchWindow() float64 {
	if c.BatchWindow != nil {
		return float64(*c.BatchWindow)
	}
	with := func(window Span) Config {
		c.BatchWindow = &window
		return c
	}
	rows, batches := with(0), with(suggestedWindow)
	if batches.server().Servers < rows.server().Servers ||
		batches.columnar() && rows.jobBusy() > jobBusyMax && batches.server().Servers == rows.server().Servers {
		return float64(suggestedWindow)
	}
	return 0
}

// batchRows is the number of readings per series and window. A shard's turn comes after seven eighths of the window.
func (c Config) batchRows() float64 { return c.batchWindow() * 7 / 8 / float64(c.Interval) }

func (c Config) columnar() bool {
	return c.Store == storeTimescale && c.batchWindow() >= windowRowsMin*float64(c.Interval)
}

// compressedReading is the size of a reading in a batch of some rows.
func compressedReading(rows float64) float64 {
	return columnReading + columnBatch/min(max(rows, 1), batchRowsMax)
}

// shortBatches is the factor by which shorter batches cost more per reading than the measured ones.
// It is an upper bound, which attributes the whole cost to the batch.
func (c Config) shortBatches() float64 { return max(1, measuredBatchRows/c.batchRows()) }

// timescale is the size of a TimescaleDB just before its chunks are compressed and dropped. Hours are kept as long as readings.
func (c Config) timescale() Parts {
	table := func(step, keep, chunk, compressAfter, plain, compressed float64) float64 {
		perSecond := float64(c.Devices) * float64(c.Sensors) / max(step, float64(c.Interval))
		young := min(keep, compressAfter) + chunk
		return perSecond * (young*plain + (keep+chunk-young)*compressed)
	}
	keep := float64(c.Retention)
	chunk := min(chunkSeconds, max(3600, chunkRows/c.readings()))
	rows := chunk / float64(c.Interval)
	minutes := table(60, min(keep, minuteSeconds), day, day, timescaleBucket, columnBucket)
	if c.batchWindow() > 0 {
		chunk = min(chunk, day)
		rows = min(chunk/float64(c.Interval), slowBatchRowsMax)
		minutes = 0
	}
	readings := table(0, c.local(), chunk, chunk, timescaleReading, compressedReading(rows))
	if c.columnar() {
		readings = c.readings() * (c.local() + day) * compressedReading(c.batchRows())
	}
	return Parts{{"readings", readings}, {"minutes", minutes}, {"hours", table(3600, keep, hourChunkSeconds, day, timescaleBucket, columnBucket)}}
}

// jobBusy is the share of its core that the slowest job needs.
func (c Config) jobBusy() float64 {
	switch {
	case c.columnar():
		return c.readings() * min(cpuRowJob, cpuColumnarJob*c.shortBatches()) / 1e6
	case c.Store == storeTimescale:
		return c.readings() * cpuRowJob / 1e6
	}
	return 0
}

// uncompressed is the size of plain PostgreSQL just before its oldest partition is dropped.
func (c Config) uncompressed() Bytes {
	partition := postgres.PartitionLength(c.readings(), time.Duration(c.Retention)*time.Second, chunkSeconds*time.Second)
	return Bytes(c.readings() * (c.local() + partition.Seconds()) * (databaseReading + databaseChange))
}

func (c Config) server() *DatabaseServer {
	s := &DatabaseServer{Disk: c.uncompressed(), Columnar: c.columnar(), BatchWindow: Span(c.batchWindow())}
	cpu, wal := cpuPlainReading, walRowReading
	if c.Store == storeTimescale {
		s.Disk = Bytes(c.timescale().Sum())
		cpu = cpuRowReading
	}
	if s.Columnar {
		factor := c.shortBatches()
		cpu = min(cpu, cpuColumnarReading*factor)
		wal = min(wal, walColumnarReading*factor)
	}
	if c.Store == storeTimescale {
		cpu += cpuAttribute
	}
	wal += walAttribute
	s.Cores = c.readings() * cpu / 1e6
	s.WAL = Bytes(c.readings() * wal)
	s.Servers = int(math.Ceil(max(float64(s.Disk)/diskUsedMax/serverDiskMax, c.jobBusy()/jobBusyMax)))
	return s
}

func (p *Plan) sizeDatabase() {
	p.DatabaseBytes = p.Config.uncompressed()
	p.Timescale = p.Config.timescale()
	p.Database = p.Config.server()
}

func (p *Plan) warnOfDatabase(add func(when bool, format string, args ...any)) {
	s := p.Database
	var causes []string
	if s.Disk > diskUsedMax*serverDiskMax {
		causes = append(causes, fmt.Sprintf("%v exceed %.0f%% of a %v volume", s.Disk, 100*diskUsedMax, Bytes(serverDiskMax)))
	}
	if p.Config.jobBusy() > jobBusyMax {
		causes = append(causes, fmt.Sprintf("compressing or aggregating an hour of readings takes %.0f minutes on one core", 60*p.Config.jobBusy()))
	}
	add(s.Servers > 1, "One database server is not enough: %s. Divide the fleet among %d clusters, or use the embedded store.", strings.Join(causes, ", and "), s.Servers)
	add(s.BatchWindow > 0 && p.Config.BatchWindow == nil,
		"The plan assumes store.batch_window: %v, by which SQL then lags. Compare it with --batch-window 0.", s.BatchWindow)
	add(p.Readings*float64(s.BatchWindow) > windowRowsMax*float64(p.Shards),
		"A batch window ends early at %v rows per shard. Use more shards or a shorter window.", Count(windowRowsMax))
	add(!s.Columnar && p.Readings > databaseRate,
		"The database must ingest %v rows per second, %.1f times the measured rate of one connection. Test yours with sluice-bench lag.", Count(p.Readings), p.Readings/databaseRate)
}
