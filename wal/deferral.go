package wal

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// deferrable reports whether entries may wait for Config.DeferFor.
func (c *Config) deferrable(logs []*raft.Log) bool {
	if c.Deferrable == nil {
		return false
	}
	return !slices.ContainsFunc(logs, func(l *raft.Log) bool { return !c.Deferrable(l.Data) })
}

// deferCommit waits for further requests while all queued ones are deferrable, so that they share one sync.
func (l *Log) deferCommit() {
	if l.cfg.Deferrable == nil || !l.onlyDeferrable() {
		return
	}
	timeout := time.NewTimer(l.cfg.DeferFor)
	defer timeout.Stop()
	for l.onlyDeferrable() {
		select {
		case <-l.wake:
		case <-timeout.C:
			return
		}
	}
}

func (l *Log) onlyDeferrable() bool {
	l.qmu.Lock()
	defer l.qmu.Unlock()
	return !l.closed && len(l.queue) > 0 && !slices.ContainsFunc(l.queue, func(r *request) bool { return !r.deferrable })
}
