package node

import (
	"time"

	"github.com/sluice-iot/sluice/broker/pubsub"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

const (
	// roundPeriodMin is the lowest latency budget with common rounds. Their stages wait for about 8 ms together.
	roundPeriodMin = 20 * time.Millisecond
	// roundSpread is how far apart the blocks or entries of one round reach a node: the latency between zones plus a timer's error.
	roundSpread = 3 * time.Millisecond
)

// roundPeriod returns the period of common rounds, or 0 without them.
func (c *WALConfig) roundPeriod() time.Duration {
	if c.LatencyBudget < roundPeriodMin {
		return 0
	}
	return c.LatencyBudget
}

// roundMergeDelay returns how long a leader waits for the blocks of a common round, or 0 without them.
func (c *WALConfig) roundMergeDelay() time.Duration {
	return min(roundSpread, c.roundPeriod())
}

// deferrable selects the proposals and entries that share writes and syncs. It is nil without common rounds.
func (c *WALConfig) deferrable() func([]byte) bool {
	if c.roundPeriod() == 0 {
		return nil
	}
	return block.InRound
}

// roundClock reads the clock of the first connected node, so that rounds coincide without synchronized clocks.
func (n *node) roundClock() time.Time {
	now := time.Now()
	first := n.identity.Node()
	clock := time.UnixMicro(n.sys.clock.Machine(now))
	for id, other := range n.meta.State().Nodes {
		if id >= first {
			continue
		}
		if v, ok := n.mux.Vitals(other.Peer()); ok {
			first = id
			clock = time.UnixMicro(v.Clock).Add(now.Sub(v.At))
		}
	}
	return clock
}

// sessionRounds commits the queues of durable subscribers in the middle of each common round, when its telemetry is stored.
type sessionRounds struct{ n *node }

// sessionRounds returns nil without common rounds.
func (n *node) sessionRounds() pubsub.Rounds {
	if n.cfg.WAL.roundPeriod() == 0 {
		return nil
	}
	return sessionRounds{n}
}

// Delay implements pubsub.Rounds. Messages that miss the middle of a round wait only for its end.
func (r sessionRounds) Delay(awaited bool) time.Duration {
	period := r.n.cfg.WAL.roundPeriod()
	sinceMiddle := time.Duration(r.n.roundClock().UnixNano()) + period/2
	if awaited {
		period /= 2
	}
	return period - sinceMiddle%period
}

// Submit implements pubsub.Rounds.
func (r sessionRounds) Submit(id telemetry.ShardID, batch []byte, done func([]byte, error)) {
	r.n.router.Propose(id, rpc.Proposal{Data: session.Request(batch), InRound: true}, func(answer rpc.Answer, err error) {
		done(answer.Bytes(), err)
	})
}
