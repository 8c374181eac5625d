package uplink

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/eclipse/paho.golang/packets"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/queue"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/edgeprop"
	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
)

// The window bounds the backlog that is ahead of an alert, and the data that a broken connection wastes. It grows while
// acknowledgements arrive within windowDelay.
const (
	windowBytes     = 32 << 10
	windowBytesMax  = 256 << 10
	windowPublishes = 192
	windowDelay     = time.Second
)

// sender sends the queue over one connection.
type sender struct {
	logger     *slog.Logger
	queue      *queue.Queue
	client     *client
	subscribed func(context.Context, string) error

	decoder edgeproto.Decoder
	encoder edgeproto.Encoder
	aliased bool
	warned  bool // about a skipped event
	flights []flight
	bytes   int // in flights
	growth  int // of the window beyond windowBytes
}

// flight is an unacknowledged publish.
type flight struct {
	result  <-chan error
	bytes   int
	sent    time.Time
	item    *queue.Item // if this is its last publish
	failure error       // of reading the item
}

// run sends events only after eventDelay.
func (s *sender) run(ctx context.Context, eventDelay time.Duration) error {
	events, delayOver := eventDelay == 0, time.After(eventDelay)
	for {
		var result <-chan error
		if len(s.flights) > 0 {
			result = s.flights[0].result
		}
		if len(result) == 0 && s.bytes < windowBytes+s.growth && len(s.flights) < windowPublishes {
			item, err := s.queue.Next(events)
			if err != nil {
				return err
			}
			if item != nil {
				s.send(ctx, item)
				continue
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-s.queue.Ready():
		case <-delayOver:
			events = true
		case outcome := <-result:
			if err := s.settle(outcome); err != nil {
				return err
			}
		}
	}
}

func (s *sender) send(ctx context.Context, item *queue.Item) {
	var failure error
	if item.IsBatch() {
		failure = item.Messages(&s.decoder, func(m *edgeproto.Message) {
			if s.encoder.Full() {
				s.sendBatch(ctx, item.Backlog)
			}
			s.encoder.Add(m)
		})
		s.sendBatch(ctx, item.Backlog)
	} else if m, err := item.Packet(); err == nil {
		if s.subscribed != nil {
			_ = s.subscribed(ctx, m.Topic) // fails only with the connection, as the publish then does
		}
		s.sendEvent(ctx, toPublish(m))
	} else {
		failure = err
		s.sendBatch(ctx, item.Backlog) // an empty one keeps the order of settlement
	}
	last := &s.flights[len(s.flights)-1]
	last.item, last.failure = item, failure
}

// sendEvent skips a mapped message if the node could store its readings a second time.
func (s *sender) sendEvent(ctx context.Context, p *packets.Publish) {
	if s.client.takesMapped || !hasMappedMark(p.Properties) {
		s.publish(ctx, p)
		return
	}
	if !s.warned {
		s.logger.Warn("mapped messages are stored but not forwarded: upgrade the cluster", "topic", p.Topic)
		s.warned = true
	}
	settled := make(chan error, 1)
	settled <- nil
	s.flights = append(s.flights, flight{result: settled, sent: time.Now()})
}

func hasMappedMark(p *packets.Properties) bool {
	return slices.Contains(p.User, packets.User{Key: edgeprop.Mapped})
}

func (s *sender) sendBatch(ctx context.Context, backlog uint64) {
	for batch := s.encoder.Finish(nil); len(batch) > 0; {
		p := toPublish(&edge.Packet{})
		p.Payload, batch = s.encoder.AppendFrame(nil, batch, backlog)
		if !s.aliased {
			p.Topic = edgeproto.TopicBatch
		}
		if s.aliased = s.client.aliases; s.aliased {
			p.Properties.TopicAlias = new(uint16(1))
		}
		s.publish(ctx, p)
	}
}

func (s *sender) publish(ctx context.Context, p *packets.Publish) {
	s.flights = append(s.flights, flight{result: s.client.begin(ctx, p, &p.PacketID), bytes: len(p.Payload), sent: time.Now()})
	s.bytes += len(p.Payload)
}

// settle takes the outcome of the oldest flight. A batch is never given up: the cluster quarantines invalid messages.
func (s *sender) settle(outcome error) error {
	f := s.flights[0]
	if outcome != nil {
		if !s.waitsForEvent() || !permanent(outcome) {
			return fmt.Errorf("send queued data: %w", outcome)
		}
		f.failure = outcome
	}
	if f.item != nil {
		s.queue.Settle(f.item, f.failure)
	}
	if time.Since(f.sent) > windowDelay {
		s.growth /= 2
	} else if s.bytes >= windowBytes+s.growth {
		s.growth = min(s.growth+2*f.bytes, windowBytesMax-windowBytes)
	}
	s.flights[0] = flight{}
	s.flights, s.bytes = s.flights[1:], s.bytes-f.bytes
	return nil
}

func (s *sender) waitsForEvent() bool {
	return len(s.flights) > 0 && s.flights[0].item != nil && !s.flights[0].item.IsBatch()
}

// permanent reports whether a retry would be refused too, and so block all later events.
func permanent(err error) bool {
	r, ok := errors.AsType[*refusal](err)
	if ok && r.code == packets.PubackQuotaExceeded { // also the code of a node whose disk is full
		return r.reason == mqttingest.CodeTooLarge.Reason || r.reason == mqttingest.CodeRetainedFull.Reason
	}
	return ok && r.code != packets.PubackUnspecifiedError
}
