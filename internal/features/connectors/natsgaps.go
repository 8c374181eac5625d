package connectors

import (
	"fmt"

	"github.com/nats-io/nats.go/jetstream"
)

// gapDetector reports messages that a stream removed before the source read them. The server skips them silently.
type gapDetector struct {
	lost   func(string)
	stream string
	// filtered is set if skipped sequence numbers may belong to other subjects.
	filtered bool
	// blind is set if, in addition, the acknowledgements of other consumers remove messages.
	blind bool
	// history is the end of the stream when the source first ran. Holes up to there may be older than the source.
	history uint64
	// accounted is the sequence number up to which all messages were read or reported.
	accounted uint64
}

// newGapDetector reports the messages that expired while the source was not running. c is nil for a new consumer.
func newGapDetector(
	lost func(string), stream *jetstream.StreamInfo, cfg *jetstream.ConsumerConfig, c *jetstream.ConsumerInfo, from *resumption,
) gapDetector {
	g := gapDetector{lost: lost, stream: stream.Config.Name, history: stream.State.LastSeq}
	keepsAcknowledged := stream.Config.Retention == jetstream.LimitsPolicy
	g.filtered = len(filtersOf(cfg)) > 0 || stream.Config.Mirror != nil
	g.blind = g.filtered && !keepsAcknowledged
	switch at := from.Stream; {
	case at != nil:
		g.history, g.accounted = at.History, max(at.Sequence, at.Scanned)
		// A purge moves the consumer too, so its position counts only if the checkpoint may have missed deliveries.
		final := from.restored || from.exact && keepsAcknowledged
		if c != nil && !final && c.Delivered.Consumer != at.Deliveries {
			g.pass(c.AckFloor.Stream)
		}
	case c == nil:
		return g
	case advancedBeforeRestore(c, from):
	case c.AckFloor.Consumer > 0:
		g.pass(c.AckFloor.Stream)
	default:
		g.pass(c.Delivered.Stream)
	}
	g.missingBefore(stream.State.FirstSeq)
	return g
}

// pass accounts for all messages up to a sequence number.
func (g *gapDetector) pass(sequence uint64) { g.accounted = max(g.accounted, sequence) }

// delivered accounts for the direct successor of the consumer's previous message.
func (g *gapDetector) delivered(sequence uint64) {
	if !g.filtered {
		g.pass(min(g.history, sequence))
		g.missingBefore(sequence)
	}
	g.pass(sequence)
}

// missingBefore reports the messages before a sequence number that are not accounted for.
func (g *gapDetector) missingBefore(next uint64) {
	if next <= g.accounted+1 || g.blind {
		return
	}
	text := fmt.Sprintf("NATS removed messages %d to %d of stream %s before this cluster read them", g.accounted+1, next-1, g.stream)
	if g.filtered {
		text += ", so messages that match the subject filter may be lost"
	}
	g.lost(text)
	g.pass(next - 1)
}
