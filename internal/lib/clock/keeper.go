package clock

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/tick"
)

const (
	keepEvery = 500 * time.Millisecond // nodes are pinged as often
	// startMax is how long a start waits for what the others' clocks show: a machine without a
	// battery starts in 1970, and nothing may be stamped with that.
	startMax  = 2 * time.Second
	startLook = 10 * time.Millisecond
)

// Others is what is known of the other nodes: what their clocks show, whether one that is connected
// has yet to say so, and how many nodes the cluster has, this one included.
type Others func() (clocks []Reading, waiting bool, members int)

// Keeper keeps a node at the time that the cluster agrees on.
type Keeper struct {
	logger *slog.Logger
	offset prometheus.Gauge
	state  atomic.Pointer[State]
	path   string // of the checkpoint; "": none is kept

	mu       sync.Mutex // Start and Run may overlap
	follower *Follower
	sleep    *Sleep
	joined   bool // the node knows the members, so a cluster of one is not just an unconnected node
}

// Keep returns a Keeper of c; nil is the clock of the process. The files in dir tell when the node
// ran last.
func Keep(logger *slog.Logger, reg prometheus.Registerer, c *Clock, dir string) *Keeper {
	return &Keeper{logger: logger, follower: Follow(c, lastWritten(dir)), sleep: NewSleep(), offset: promauto.With(reg).NewGauge(prometheus.GaugeOpts{
		Name: "sluice_node_clock_offset_seconds",
		Help: "Offset of the system clock from the agreed cluster time, or from another node's clock if there is no agreement; positive if ahead. Beyond 2 s the system clock is not used.",
	})}
}

// Resume reads the checkpoint at path, which Run keeps up to date. From now until the first agreement, Now and Agreed
// rely on it. It is called before Start and Run.
func (k *Keeper) Resume(path string) {
	k.path = path
	cp := readCheckpoint(path)
	k.follower.clock.unconfirmed.Store(&unconfirmed{floor: anchor{at: time.Now(), micros: cp.Time}, wasWrong: cp.Wrong})
}

// lastWritten is when a file of a directory was written last, the zero time if there is none.
func lastWritten(dir string) (last time.Time) {
	files, _ := os.ReadDir(dir) // none before the first start
	for _, f := range files {
		if info, err := f.Info(); err == nil && info.ModTime().After(last) {
			last = info.ModTime()
		}
	}
	return last
}

// Start settles on a time before the node stamps anything, if a majority of the nodes, and all that
// are connected, say soon what their clocks show. The node has joined its cluster by then.
func (k *Keeper) Start(ctx context.Context, others Others) {
	for end := time.Now().Add(startMax); time.Now().Before(end); {
		if clocks, waiting, members := others(); !waiting && 2*(len(clocks)+1) > members {
			break
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(startLook):
		}
	}
	k.mu.Lock()
	k.joined = true
	k.mu.Unlock()
	k.step(others)
}

// Run compares the clocks until ctx ends.
func (k *Keeper) Run(ctx context.Context, others Others) {
	ticker := tick.New(keepEvery)
	defer ticker.Stop()
	var saved checkpoint
	for {
		select {
		case <-ctx.Done():
			k.save(&saved, 0)
			return
		case <-ticker.Next():
			k.step(others)
			k.save(&saved, checkpointEvery)
		}
	}
}

// save writes a checkpoint of a confirmed time, unless the last one is younger than age and still true.
func (k *Keeper) save(last *checkpoint, age time.Duration) {
	c, s := k.follower.clock, k.state.Load()
	if k.path == "" || s == nil || c.unconfirmed.Load() != nil {
		return
	}
	cp := checkpoint{Time: c.Micros(time.Now()), Wrong: s.Wrong}
	if cp.Wrong == last.Wrong && near(cp.Time, last.Time, age) {
		return
	}
	*last = cp
	if err := cp.write(k.path); err != nil {
		k.logger.Debug("cannot save the agreed time", "err", err) // a full or failing disk has its own alarm
	}
}

// step settles on the time, and says when the machine's clock begins and ends to be wrong.
func (k *Keeper) step(others Others) {
	clocks, _, members := others()
	k.mu.Lock()
	defer k.mu.Unlock()
	before := State{}
	if s := k.state.Load(); s != nil {
		before = *s
	}
	s := k.follower.Step(time.Now(), k.sleep.Since(), members, clocks)
	k.state.Store(&s)
	if s.Quorum || k.joined && members <= 1 {
		k.follower.clock.unconfirmed.Store(nil)
	}
	k.offset.Set(s.Offset.Seconds())
	switch {
	case s.Wrong && !before.Wrong:
		k.logger.Warn("the system clock is wrong and is not used", "offset", s.Offset, "unset", s.Unset)
	case !s.Wrong && before.Wrong:
		k.logger.Info("the system clock is correct again", "offset", s.Offset)
	}
	switch {
	case s.Split && !before.Split:
		k.logger.Warn("node clocks differ, and no majority agrees on a time", "offset", s.Offset)
	case !s.Split && before.Split:
		k.logger.Info("a majority of the nodes agrees on the time again")
	}
	if s.Moved != 0 {
		k.logger.Warn("time jump detected", "by", s.Moved)
	}
}

// Alarm is about the machine's clock, "" when it is right.
func (k *Keeper) Alarm() string {
	s := k.state.Load()
	switch {
	case s == nil:
	case s.Unset:
		return "its system clock has not been set and is not used: run an NTP client on that machine"
	case s.Wrong:
		return fmt.Sprintf("its system clock is %s and is not used: correct it, and run an NTP client on that machine", apart(s.Offset))
	case s.Split:
		return fmt.Sprintf("its clock is %s compared with another node's, and no majority agrees on a time: correct the wrong clock, and run an NTP client on every machine", apart(s.Offset))
	}
	return ""
}

// apart is "3 s behind", "365 days ahead".
func apart(off time.Duration) string {
	side := "ahead"
	if off < 0 {
		side = "behind"
	}
	if off = off.Abs(); off < time.Minute {
		return fmt.Sprintf("%.0f s %s", off.Seconds(), side)
	}
	return obs.Hours(off.Hours()) + " " + side
}
