package shard

import "sync/atomic"

// How much of its log a shard may keep although the store has it. Each number is a divisor
// of the shard's even share of the log's budget. So a log that is small, or shared by many
// shards, is not filled with entries that are only convenient to have. The rest of the share
// is for what the store lacks, and for segments that are half dead.
const (
	snapshotShare = 4 // log between two snapshots
	retainShare   = 4 // log for a database that loses its tail
	trailingShare = 8 // log for followers that are a little behind
	pressedShare  = 16
)

// While the disk is short of room, the log keeps nothing that is stored, neither for a
// database that might lose it nor for followers.
const (
	pressedLogBytes     = 1 << 20 // that a snapshot must free to be worth taking, or less of a small log
	refusingLogBytes    = 64 << 10
	pressedTrailingLogs = 1 // entries may be large
)

// Pressure is how the log of the node stands to the room it has.
type Pressure struct {
	Short    bool  // let go of all that can be
	Refusing bool  // so little is left that nothing new is taken
	Budget   int64 // bytes of disk for the log; 0: not known
}

// Press tells the shards how much room the log has. It is meant to be repeated.
func (h *Host) Press(p Pressure) {
	r := room{short: p.Short, refusing: p.Refusing, share: p.Budget / int64(max(1, len(h.all())))}
	h.pressure.Store(&r)
}

// room is what there is for a shard.
type room struct {
	short, refusing bool
	share           int64 // of the budget; 0: no bound
}

// pressure is the room of each shard of a node, as Press has said last.
type pressure struct{ atomic.Pointer[room] }

func (p *pressure) room() room {
	if r := p.Load(); r != nil {
		return *r
	}
	return room{}
}

// bound is what of a limit fits into a part of the share.
func (r room) bound(limit, part int64) int64 {
	if r.share <= 0 {
		return limit
	}
	return min(limit, r.share/part)
}

// worthItsRoom reports whether a snapshot now would free enough of a log that is short of
// room. It can free what lies before the durable index, however old the latest snapshot is;
// one that was taken while the store was away has freed nothing. While intake is refused,
// the size of the state no longer counts as a cost, because only a snapshot can end that.
// The blocks that the store lacks still count, because a snapshot repeats them.
func (s *Shard) worthItsRoom() bool {
	r := s.pressure.room()
	if !r.short {
		return false
	}
	first, err := s.log.FirstIndex()
	if err != nil || first == 0 {
		return false
	}
	waiting := s.log.BytesSince(s.machine.Progress().Durable)
	freed := s.log.BytesSince(first-1) - waiting
	least, cost := r.bound(min(pressedLogBytes, s.limits.SnapshotLogBytes), pressedShare), s.snapshotCost()
	if r.refusing {
		least, cost = min(least, refusingLogBytes), waiting
	}
	return freed >= max(least, cost/snapshotRatio)
}

// trail sets how many entries raft leaves behind a snapshot, as far as there is room.
func (s *Shard) trail(want uint64) {
	r := s.pressure.room()
	if r.short {
		want = min(want, pressedTrailingLogs)
	} else if last, err := s.log.LastIndex(); err == nil && r.share > 0 {
		for most := r.share / trailingShare; want > pressedTrailingLogs && s.log.BytesSince(last-min(want, last)) > most; {
			want /= 2
		}
	}
	if rc := s.raft.ReloadableConfig(); rc.TrailingLogs != want {
		rc.TrailingLogs = want
		if err := s.raft.ReloadConfig(rc); err != nil {
			s.logger.Warn("cannot set the number of log entries retained after a snapshot", "err", err)
		}
	}
}
