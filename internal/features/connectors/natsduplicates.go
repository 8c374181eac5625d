package connectors

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"
)

// lookupsAtOnce bounds the concurrent requests for stored messages.
const lookupsAtOnce = 64

// resolveDuplicates examines the messages that the server has discarded. It remembers an ID for the whole stream, and
// also after a purge, so a reading may be missing from the sink's subject. Such a message gets another ID, which is
// the same in every attempt. The result counts the true repeats.
func (w *natsWriter) resolveDuplicates(ctx context.Context, round []*outgoing) (repeats int64, err error) {
	if !w.lookupDenied {
		err = w.optional(ctx, func(ctx context.Context) error { return w.markRepeats(ctx, round) })
		w.lookupDenied = errors.Is(err, nats.ErrPermissionViolation)
	}
	if w.lookupDenied {
		err = w.markRepeats(ctx, round)
	}
	if err != nil {
		return 0, fmt.Errorf("look up a duplicate: %w", err)
	}
	for _, m := range round {
		switch {
		case m.duplicateOf == 0:
		case m.stored:
			repeats++
		default:
			m.natsID = fmt.Sprintf("%s:%d", m.id, m.duplicateOf)
			m.duplicateOf = 0
			w.worker.notice("the stream knew the IDs of readings that it lacks on this subject, so their Nats-Msg-Id has a suffix")
		}
	}
	return repeats, nil
}

func (w *natsWriter) markRepeats(ctx context.Context, round []*outgoing) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(lookupsAtOnce)
	for _, m := range round {
		if m.duplicateOf != 0 {
			group.Go(func() (err error) {
				m.stored, err = w.isRepeat(ctx, m)
				return err
			})
		}
	}
	return group.Wait()
}

// isRepeat reports whether the earlier message with the same ID was written to the same subject, and not purged.
func (w *natsWriter) isRepeat(ctx context.Context, m *outgoing) (bool, error) {
	// Without the message as evidence, only an earlier session of the stream's only sink explains a repeat.
	plausible := m.duplicateOf <= w.opened.State.LastSeq && !w.shared.Load()
	if w.lookupDenied || w.opened.Config.SubjectTransform != nil {
		return plausible, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	earlier, err := w.stream.GetMsg(ctx, m.duplicateOf)
	switch {
	case errors.Is(err, jetstream.ErrMsgNotFound):
		removesEarly := w.opened.Config.Retention != jetstream.LimitsPolicy || w.opened.Config.MaxMsgsPerSubject > 0 && w.opened.State.Msgs > 0
		return plausible && removesEarly, nil
	case err != nil:
		return false, err
	case earlier.Subject != m.subject && m.duplicateOf > w.opened.State.LastSeq:
		w.shared.Store(true)
	}
	return earlier.Subject == m.subject, nil
}
