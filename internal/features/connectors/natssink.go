package connectors

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// roundMessagesMax bounds the unacknowledged messages of a NATS sink. It is the default limit of an atomic batch.
const roundMessagesMax = 1000

type natsWriter struct {
	*natsSession
	worker             *worker
	streamName, prefix string
	opened             *jetstream.StreamInfo // at the start of the session
	// depth is the number of messages per device in a round. It shrinks if other publishers interrupt the chains.
	depth int
	// shared is set if another sink writes the same IDs to the stream, so that an ID does not identify a predecessor.
	shared atomic.Bool
	// lookupDenied is set if the sink may not read the stream.
	lookupDenied bool
}

// outgoing is a message on its way to the stream.
type outgoing struct {
	message
	subject     string
	natsID      string
	stored      bool
	duplicateOf uint64 // the sequence number of an earlier message with natsID
}

func openNATSWriter(ctx context.Context, owner *worker) (writer, error) {
	d := owner.def
	s, err := dialNATS(ctx, d)
	if err != nil {
		return nil, err
	}
	subjects := s.stream.CachedInfo().Config.Subjects
	if !slices.ContainsFunc(subjects, func(filter string) bool { return covers(filter, d.Subject+".*") }) {
		s.close()
		return nil, fmt.Errorf("stream %s stores %s, but not %s.*: change its subjects or the sink's", d.Stream, strings.Join(subjects, ", "), d.Subject)
	}
	w := &natsWriter{natsSession: s, worker: owner, streamName: d.Stream, prefix: d.Subject + ".", opened: s.stream.CachedInfo(), depth: 1}
	w.shared.Store(owner.sharesStream)
	return w, nil
}

// covers reports whether a filter matches all subjects that a pattern without ">" matches.
func covers(filter, pattern string) bool {
	have, want := strings.Split(filter, "."), strings.Split(pattern, ".")
	if have[len(have)-1] == ">" && len(have) <= len(want) {
		have, want = have[:len(have)-1], want[:len(have)-1]
	}
	return slices.EqualFunc(have, want, func(h, w string) bool { return h == "*" || h == w })
}

func (w *natsWriter) write(ctx context.Context, messages []message) error {
	queue := make([]*outgoing, len(messages))
	for i, m := range messages {
		subject := w.prefix + strings.ReplaceAll(m.device, ".", "%2E") // one token; device IDs have no % or wildcards
		queue[i] = &outgoing{message: m, subject: subject, natsID: m.id}
	}
	slices.SortStableFunc(queue, func(a, b *outgoing) int { return strings.Compare(a.device, b.device) })
	for len(queue) > 0 {
		round, send := w.nextRound(queue), w.writeRound
		if w.depth > 1 && w.opened.Config.AllowAtomicPublish {
			send = w.writeAtomic
		}
		if err := send(ctx, round); err != nil {
			return w.explain("write to stream "+w.streamName, err)
		}
		queue = slices.DeleteFunc(queue, func(m *outgoing) bool { return m.stored })
	}
	return nil
}

// nextRound selects the first messages of each device from a queue that is sorted by device.
func (w *natsWriter) nextRound(queue []*outgoing) (round []*outgoing) {
	// A replicated stream remembers the IDs in a broken chain, and refuses them for its whole duplicate window.
	if cfg := &w.opened.Config; w.shared.Load() || cfg.Replicas > 1 && !cfg.AllowAtomicPublish {
		w.depth = 1
	}
	for i := 0; i < len(queue) && len(round) < roundMessagesMax; i++ {
		if i < w.depth || queue[i-w.depth].device != queue[i].device {
			round = append(round, queue[i])
		}
	}
	return round
}

// writeRound sends messages without waiting in between. JetStream may reject one message and accept the next, so the
// messages of a device form a chain: each is accepted only directly after its predecessor. The rest of a broken chain
// is left for the next round.
func (w *natsWriter) writeRound(ctx context.Context, round []*outgoing) (err error) {
	chained := func(i int) bool { return i > 0 && round[i-1].device == round[i].device }
	acks := make([]jetstream.PubAckFuture, len(round))
	for i, m := range round {
		msg := w.encode(m)
		if chained(i) {
			msg.Header.Set(jetstream.ExpectedLastMsgIDHeader, round[i-1].natsID)
		}
		if acks[i], err = w.js.PublishMsgAsync(msg); err != nil {
			return err
		}
	}
	rejected := 0
	for i, m := range round {
		if err := m.await(ctx, acks[i]); chained(i) && errors.As(err, new(*jetstream.APIError)) {
			rejected++
		} else if err != nil {
			return err
		}
	}
	if 2*rejected >= len(round) {
		w.depth = max(w.depth/2, 1)
	} else if rejected == 0 {
		w.depth = min(2*w.depth, roundMessagesMax)
	}
	repeats, err := w.resolveDuplicates(ctx, round)
	w.worker.countDuplicates(repeats)
	return err
}

func (w *natsWriter) encode(m *outgoing) *nats.Msg {
	return &nats.Msg{Subject: m.subject, Data: m.value, Header: nats.Header{
		idHeader:                       {m.id},
		jetstream.MsgIDHeader:          {m.natsID},
		jetstream.ExpectedStreamHeader: {w.streamName},
	}}
}

func (m *outgoing) await(ctx context.Context, future jetstream.PubAckFuture) error {
	select {
	case ack := <-future.Ok():
		if ack.Duplicate && ack.Sequence == 0 {
			return fmt.Errorf("record %s is still being replicated", m.id)
		}
		m.stored = !ack.Duplicate
		if ack.Duplicate {
			m.duplicateOf = ack.Sequence
		}
		return nil
	case err := <-future.Err():
		return err
	case <-time.After(requestTimeout):
		return nats.ErrTimeout
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (w *natsWriter) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if _, err := w.stream.Info(ctx); err != nil {
		return w.explain("look up stream "+w.streamName, err)
	}
	return nil
}
