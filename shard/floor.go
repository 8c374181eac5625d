package shard

import "time"

// Retain says how long what a shared database has committed stays in the log, so that
// one that fails over to a replica without its tail can be refilled.
type Retain struct {
	For   time.Duration // of flushing, however long it is interrupted; default 15 min
	Bytes int64         // bounds that per shard; default 1 GiB of log
}

func (r Retain) withDefaults() Retain {
	if r.For == 0 {
		r.For = 15 * time.Minute
	}
	if r.Bytes == 0 {
		r.Bytes = 1 << 30
	}
	return r
}

const (
	// retainBlocksMax bounds what is kept in memory about it.
	retainBlocksMax = 1 << 16
	retainSample    = 10 * time.Second
)

type floorSample struct {
	at      time.Time
	durable uint64
}

// moveFloor tells the log which entries it may delete. With the embedded store these are
// all that this replica has written and synced. With a shared database they are those that
// were committed long enough before the latest commit. So what was committed before an
// outage is kept, however long the outage lasts.
func (s *Shard) moveFloor(now time.Time) {
	s.flush.SettleMigrated()
	durable := s.machine.Progress().Durable
	if s.embedded {
		s.log.SetFloor(durable)
		return
	}
	s.fsm.trim(s.log.Floor()) // a restart brings back blocks that the log may already delete
	if s.flush.Refilling() {
		return
	}
	crowd := s.machine.Crowded(retainBlocksMax) // keeping more than this would be too many blocks
	floor := s.sample(now, durable, crowd)
	if s.pressure.room().short {
		floor = durable
	}
	if floor == 0 {
		return // a node that has just started keeps what the last run kept
	}
	s.log.SetFloor(s.fsm.trim(floor))
}

// sample notes the durable index and returns the floor that follows, 0 for none.
func (s *Shard) sample(now time.Time, durable, crowd uint64) (floor uint64) {
	if n := len(s.floors); n == 0 || s.floors[n-1].durable != durable && now.Sub(s.floors[n-1].at) >= min(retainSample, s.retain.For) {
		s.floors = append(s.floors, floorSample{now, durable})
	}
	latest := s.floors[len(s.floors)-1].at
	waiting, most := s.log.BytesSince(durable), s.pressure.room().bound(s.retain.Bytes, retainShare)
	for len(s.floors) > 1 {
		old := s.floors[0]
		if latest.Sub(old.at) < s.retain.For && s.log.BytesSince(old.durable)-waiting <= most && old.durable > crowd {
			break
		}
		floor = old.durable
		s.floors = s.floors[1:]
	}
	return max(floor, min(crowd, durable))
}
