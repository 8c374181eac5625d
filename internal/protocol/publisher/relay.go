package publisher

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// Message is one publish of a batch.
type Message struct {
	Topic    string
	Payload  []byte
	PacketID uint16
	Dup      bool
}

// Ack is the answer to one Message.
type Ack struct {
	Reason byte // as in a PUBACK
	Text   string
}

// Relay carries publishes to a cluster in place of an MQTT connection. It returns one Ack for each message, or an error, after
// which all of them are sent again. An empty batch tests whether the cluster would accept one. Several Publishers may call it at once.
type Relay func(ctx context.Context, client string, batch []Message) ([]Ack, error)

const (
	// A batch is closed at these bounds, well below those of a node's API.
	relayMessagesMax = 1000
	relayBytesMax    = 1 << 20
	// relayPacketMax keeps a batch below the 8 MiB of a request, with its encoding.
	relayPacketMax = 4 << 20
)

// runRelay is run for a Publisher with a Relay. One batch is in flight at a time, which keeps the order.
func (p *Publisher) runRelay(ctx context.Context) {
	defer close(p.ended)
	for failures := 0; ; failures++ {
		err := p.relay(ctx, nil)
		if err == nil {
			answered := p.Stats().Answered
			p.connects.Add(1)
			p.begin()
			err = p.serveRelay(ctx)
			if p.disconnects.Add(1); p.Stats().Answered > answered {
				failures = 0
			}
		}
		if p.down(err); !pause(ctx, retry.Delay(failures, retryMin, retryMax)) {
			return
		}
	}
}

// serveRelay sends batches until one fails; the error is never nil.
func (p *Publisher) serveRelay(ctx context.Context) error {
	l := &link{window: relayMessagesMax, packetMax: relayPacketMax}
	for {
		var due <-chan time.Time
		p.mu.Lock()
		if at := p.resume(time.Now()); !at.IsZero() {
			due = time.After(time.Until(at))
		}
		p.mu.Unlock()
		if batch := p.nextBatch(l); len(batch) > 0 {
			if err := p.relay(ctx, batch); err != nil {
				return err
			}
			continue
		}
		select {
		case <-p.wake:
		case <-due:
		case <-ctx.Done():
			return ErrClosed
		}
	}
}

func (p *Publisher) nextBatch(l *link) (batch []Message) {
	for size := 0; size < relayBytesMax; {
		it, tooLarge := p.next(l)
		switch {
		case it == nil:
			return batch
		case tooLarge:
			p.finish(it, Result{Err: ErrTooLarge})
		default:
			batch, size = append(batch, Message{it.topic, it.payload, it.id, it.dup}), size+len(it.payload)
		}
	}
	return batch
}

func (p *Publisher) relay(ctx context.Context, batch []Message) error {
	// A node answers within its commit timeout, which may be as long as AckTimeout.
	ctx, cancel := context.WithTimeout(ctx, p.cfg.AckTimeout+p.cfg.ConnectTimeout)
	defer cancel()
	acks, err := p.cfg.Relay(ctx, p.cfg.ClientID, batch)
	if err == nil && len(acks) != len(batch) {
		err = fmt.Errorf("%d acknowledgements for %d publishes", len(acks), len(batch))
	}
	for i := 0; i < len(batch) && err == nil; i++ {
		err = p.answer(batch[i].PacketID, acks[i].Reason, acks[i].Text)
	}
	return err
}

// Probe connects to a broker as a Publisher would, and disconnects.
func Probe(ctx context.Context, broker, client string) error {
	p := &Publisher{cfg: Config{ClientID: client}}
	p.cfg.defaults()
	l, err := p.connect(ctx, broker)
	if err != nil {
		return err
	}
	p.goodbye(l)
	return l.conn.Close()
}
