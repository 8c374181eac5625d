package pubsub

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/tick"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// Config is who this node is.
type Config struct {
	// Self is the peer id of this node.
	Self string
	// Epoch numbers the starts of this node; a later one is greater. Above zero.
	Epoch uint64
	// OutboxBytesMax bounds the messages that wait for one peer, default 16 MiB:
	// more means that the peer, or the way to it, does not keep up.
	OutboxBytesMax int
	// HeldFile lists the shards for which acknowledged telemetry waits in memory; "" is none.
	HeldFile string
	// Rounds is nil without common rounds.
	Rounds Rounds
}

// Validate returns every problem at once.
func (c Config) Validate() error {
	var errs []error
	if c.Self == "" {
		errs = append(errs, errors.New("self: peer id is empty"))
	}
	if c.Epoch == 0 {
		errs = append(errs, errors.New("epoch is 0: must be at least 1"))
	}
	if c.OutboxBytesMax < 0 {
		errs = append(errs, fmt.Errorf("outbox bytes max is %d: must not be negative", c.OutboxBytesMax))
	}
	return errors.Join(errs...)
}

const (
	// leaseMax is how long a node may rely on an answer to its pull: several missed
	// pulls on a busy machine, and the longest wait of a SUBACK for a node that died.
	leaseMax = 3 * time.Second
	// leaseMargin is what the giver of a lease waits beyond it: a deposed leader may
	// believe in itself for a second, and clocks drift.
	leaseMargin = 1500 * time.Millisecond
	// pullHold is how long a pull waits for news. Thrice of it pass at most until a shard
	// is known to be unreachable (reachability.go): before the detector of dead peers speaks.
	pullHold = 400 * time.Millisecond
	// pullTimeout ends a pull that nobody answers, pullRetry is the pause after it.
	pullTimeout = 2 * time.Second
	pullRetry   = 100 * time.Millisecond
	// A pull names every shard, so under constant changes a node limits itself to 200 per second from all peers, and the
	// changes share them. pullCredit lets a burst of subscriptions pass without that delay.
	pullGapPerPeer = 5 * time.Millisecond
	pullGapMax     = 100 * time.Millisecond
	pullCredit     = 2 * time.Second
	// beat is how often waiting pulls and publishes are looked at. The first one after a rest may wait for tick.AtRest.
	beat = 50 * time.Millisecond
	// restAfter is how long nothing has waited for a beat before they become rarer.
	restAfter = time.Second
	// ownLease is how long a node relies on what a shard says that it leads itself: some beats more than a rest.
	ownLease = tick.AtRest + 3*beat
	// adoptEvery is how often new peers are looked for.
	adoptEvery = 700 * time.Millisecond
	// newsBytesMax bounds one answer to a pull; the rest follows in the next.
	newsBytesMax = 256 << 10
	// tombstonesMin is how many forgotten filters a source keeps at least.
	tombstonesMin = 1024
	// frameBytesMax is how much goes to a peer in one frame; a larger message goes alone.
	frameBytesMax = 256 << 10

	outboxBytesDefault = 16 << 20

	pullVersion    = 3
	forwardVersion = 2
	kickVersion    = 1
)

func errVersion(found, spoken byte) error { return format.CheckMessage("the frame", found, spoken) }

// The kinds of frames that a Net carries for the hub.
const (
	FramePull    = 0 // what has changed in your index since ...
	FrameForward = 1 // messages for the clients of a node
	FrameKick    = 2 // another node has taken the session of a client of yours
	FramePause   = 3 // a client, if it is yours, publishes faster than somebody reads
	FrameRelay   = 4 // a frame or batch for a node or shard that the sender does not reach
)

// Net is the way to other nodes.
type Net interface {
	// Peers lists the peer ids of all nodes of the cluster, this one included.
	Peers() []string
	// Connected reports whether a peer can be reached right now.
	Connected(peer string) bool
	// Call sends a frame of one of the kinds above and waits for the answer.
	Call(ctx context.Context, peer string, frame int, body []byte) ([]byte, error)
}

// Local is the broker of this node. None of its methods waits for a client.
type Local interface {
	// Deliver gives m to every connected client with a matching subscription, and
	// for each of the shared groups to one member.
	Deliver(m *session.Message, groups []string)
	// Queued tells a connected client's session of an item in its queue, or (nil)
	// only how far the queue goes.
	Queued(ref session.Ref, it *session.Item, last uint64)
	// Dropped says that a message had no room in the queue of a client, which may be anywhere.
	Dropped(client, topic string)
	// Gone says that clients have lost their connections with their node.
	Gone(list []session.Gone)
	// Pause slows down a client of this node; false when it is not here.
	Pause(client string, d time.Duration) bool
	// Fence closes the connection of a session that has a later owner.
	Fence(ref session.Ref)
	// Will publishes the will of a client that is gone, telemetry included; done is
	// called exactly once.
	Will(w session.Will, done func(error))
	// Recheck attaches the clients whose sessions are in a shard again: it has taken this
	// process to be gone.
	Recheck(id telemetry.ShardID)
	// Unreachable ends what waits here for shards that only other nodes reach; it is called
	// again and again while that is so.
	Unreachable(list []session.Unreachable)
}
