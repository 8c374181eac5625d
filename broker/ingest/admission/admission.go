package admission

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/api/v1/fill"
	"github.com/sluice-iot/sluice/broker/ingest/backlog"
	"github.com/sluice-iot/sluice/cluster/placement"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/tick"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/wal"
)

const (
	// lookEvery is how often the log's growth and the disk are looked at. At
	// 100 MB/s that is a hundredth of the tenth that is kept back on a disk of
	// 100 GB.
	lookEvery = time.Second
	// fullHold is how long a log must have had room before the node counts as well again: a disk
	// at its edge has some now and then.
	fullHold = 5 * time.Second
	// segmentsNear is for how many more files of the log a disk must have room, or it is nearly
	// full, whoever fills it.
	segmentsNear = 4
	inodesNear   = 1000
)

// Space is what a node tells the others of the disk of its log.
type Space uint64

// The bits of a Space. They travel between nodes.
const (
	None   Space = 1 << iota // the log has no room for entries
	Little                   // it takes 90 % of its budget, and is to grow no further
)

// Log is that of the node, see package wal.
type Log interface {
	Full() bool
	Usage() wal.Usage
	Press(short bool)
}

// Shards are those of the node, see shard.Host.
type Shards interface {
	Backlog() shard.Backlog
	Press(shard.Pressure)
}

// Others is which nodes have which shard, and the Space of those that have said so.
type Others func() (placement.Table, map[telemetry.NodeID]Space)

// Config of a Control.
type Config struct {
	Self         telemetry.NodeID
	Data         string // directory of the node, on whose disk the log is
	SegmentBytes int64  // of a file of the log
	Budget       backlog.Config
}

// Control is what a node knows of the room for its log and those of the others.
type Control struct {
	*backlog.Meter
	logger *slog.Logger
	cfg    Config
	log    Log

	others atomic.Bool          // the other nodes can commit without this one
	alone  atomic.Bool          // nobody can commit, although this one has room
	full   atomic.Pointer[full] // when the log was last seen without room; nil: never
}

type full struct {
	at  time.Time
	why string // and what to do
}

// New returns a Control that lets everything pass until it runs.
func New(logger *slog.Logger, reg prometheus.Registerer, cfg Config, log Log) (*Control, error) {
	m, err := backlog.New(reg, cfg.Budget)
	return &Control{Meter: m, logger: logger, cfg: cfg, log: log}, err
}

// Run measures until ctx ends, and says when intake stops and goes on.
func (c *Control) Run(ctx context.Context, shards Shards, others Others) {
	ticker := tick.New(lookEvery)
	defer ticker.Stop()
	before := c.State().Level
	for {
		c.look(time.Now(), others)
		waiting, u := shards.Backlog(), c.log.Usage()
		free := c.free()
		if free >= 0 {
			free += u.Bytes - u.InUse // empty files are used first
		}
		s := c.Step(time.Now(), backlog.Sample{
			Log: u.InUse + waiting.Spilled, Free: free, Waiting: waiting.Bytes, Messages: waiting.Messages,
		})
		shards.Press(shard.Pressure{Short: s.Level != fill.OK, Refusing: s.Level == fill.Refuse, Budget: s.Budget})
		c.log.Press(s.Level != fill.OK)
		if s.Level != before {
			text := map[fill.Level]string{
				fill.OK: "the log has free space again", fill.Alarm: "the log uses 80 % or more of its disk budget",
				fill.Refuse: "the log uses 90 % of its disk budget: rejecting telemetry",
			}[s.Level]
			c.logger.Warn(text, "bytes", s.Used, "budget", s.Budget, "backlog_messages", s.Messages)
			before = s.Level
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.Next():
		}
	}
}

func (c *Control) free() int64 { return backlog.Free(filepath.Join(c.cfg.Data, "wal")) }

// Space is what the others are told.
func (c *Control) Space() (s Space) {
	if c.log.Full() {
		s |= None
	}
	if c.Refusing() {
		s |= Little
	}
	return s
}

// noRoom says why the log here should take nothing new, "" when it may.
func (c *Control) noRoom() string {
	switch {
	case c.log.Full():
		return "the node's disk has no space for the log"
	case c.Refusing():
		return "the node's log uses 90 % of its disk budget: bring the store back online or give the log more space"
	}
	return ""
}

// Refusal says why telemetry is refused, "" when it is taken.
func (c *Control) Refusal() string {
	switch why := c.noRoom(); {
	case why != "" && !c.others.Load():
		return why
	case why == "" && c.alone.Load():
		return "most nodes have no space for the log"
	}
	return ""
}

// Ready is an error if clients had better go to another node.
func (c *Control) Ready() error {
	for _, why := range []string{c.noRoom(), c.Refusal()} {
		if why != "" {
			return fmt.Errorf("%s; ingestion resumes automatically", why)
		}
	}
	if c.wasFull() != "" {
		return errors.New("the node's disk had no space for the log until a moment ago")
	}
	return nil
}

func (c *Control) look(now time.Time, others Others) {
	table, spaces := others()
	c.others.Store(othersTake(c.cfg.Self, table, spaces))
	c.alone.Store(nobodyTakes(table, spaces))
	if c.log.Full() {
		c.full.Store(&full{now, c.whyFull()})
	}
}

// nobodyTakes reports whether no shard can commit because disks are full.
func nobodyTakes(table placement.Table, spaces map[telemetry.NodeID]Space) bool {
	return len(table) > 0 && !slices.ContainsFunc(table, func(p placement.Placement) bool {
		without := 0
		for _, id := range p.Replicas {
			if spaces[id]&None != 0 {
				without++
			}
		}
		return 2*without < len(p.Replicas)
	})
}

// othersTake reports whether there is a shard that the other nodes can commit to without self: a
// majority of its replicas has room.
func othersTake(self telemetry.NodeID, table placement.Table, spaces map[telemetry.NodeID]Space) bool {
	return slices.ContainsFunc(table, func(p placement.Placement) bool {
		with := 0
		for _, id := range p.Replicas {
			if s, known := spaces[id]; known && s == 0 && id != self {
				with++
			}
		}
		return 2*with > len(p.Replicas)
	})
}

// whyFull tells what it is that a disk without room has run out of.
func (c *Control) whyFull() string {
	free, inodes := c.free(), backlog.Inodes(c.cfg.Data)
	switch {
	case free < 0:
		return "its disk is full: free some space or enlarge the disk"
	case free < c.cfg.SegmentBytes:
		return fmt.Sprintf("its disk is full, with %d MiB left: free some space or enlarge the disk", free>>20)
	case inodes >= 0 && inodes < inodesNear:
		return "its disk has no inodes left: delete unneeded files"
	}
	return "its log cannot grow although the disk has free space: raise the quota"
}

// wasFull says why the log has no room, or had none a moment ago; "" if it had.
func (c *Control) wasFull() string {
	if f := c.full.Load(); f != nil && time.Since(f.at) < fullHold {
		return f.why
	}
	return ""
}

// Alarms are about the disk of the log.
func (c *Control) Alarms() []string { return alarm.Texts(c.AlarmDetails()) }

// AlarmDetails is Alarms with codes and subjects.
func (c *Control) AlarmDetails() (out []alarm.Alarm) {
	u := c.log.Usage()
	room, inodes := c.free()+u.Bytes-u.InUse, backlog.Inodes(c.cfg.Data)
	if why := c.Refusal(); why != "" && c.noRoom() == "" {
		out = append(out, alarm.New(alarm.TelemetryRejected, "", "rejecting telemetry because "+why))
	}
	if why := c.wasFull(); why != "" {
		what := "; its clients are served through the other nodes"
		if c.Refusal() != "" {
			what = "; rejecting telemetry until then"
		}
		out = append(out, alarm.New(alarm.DiskFull, "", why+what))
	} else if c.free() >= 0 && room < segmentsNear*c.cfg.SegmentBytes && c.State().Level == fill.OK {
		out = append(out, alarm.Newf(alarm.DiskFilling, "",
			"its disk is nearly full, with space for %d MiB of log: free some space or enlarge the disk", room>>20))
	} else if inodes >= 0 && inodes < inodesNear {
		out = append(out, alarm.Newf(alarm.DiskFilling, "",
			"its disk has %d inodes left: delete unneeded files", inodes))
	}
	return out
}
