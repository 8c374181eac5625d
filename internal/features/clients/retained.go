package clients

import (
	"context"
	"fmt"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/route"
)

const (
	clearsAtOnce = 256 // publishes on their way: more fill the batches of the logs no better
	clearMax     = 30 * time.Second
)

// Retained lists those under a filter in the order of their topics, see RetainedQuery. ErrInvalid
// for a filter that is none.
func (b *Service) Retained(ctx context.Context, q RetainedQuery) ([]v1.RetainedMessage, error) {
	found, err := b.retained(ctx, q)
	out := make([]v1.RetainedMessage, len(found))
	for i, m := range found {
		out[i] = describeRetained(m.Message, m.Size)
	}
	return out, err
}

func (b *Service) retained(ctx context.Context, q RetainedQuery) ([]route.RetainedMessage, error) {
	if err := broker.CheckFilter(q.Filter); err != nil {
		return nil, coordinator.WithKind(err, v1.ErrInvalid)
	}
	return b.Shards.ListRetained(ctx, q.Filter, q.After, q.Limit, q.Payload)
}

func describeRetained(m *session.Message, size int) v1.RetainedMessage {
	out := v1.RetainedMessage{Topic: m.Topic, QoS: int(m.QoS), From: m.Origin}
	out.SetPayload(m.Payload, size)
	if m.Expires > 0 {
		at := v1.Time(m.Expires)
		out.Expires = &at
	}
	return out
}

// ClearRetained removes those that q selects, as an empty retained message on each
// topic does, and returns how many there were, and the last topic. After an error, some are gone.
// It does what a client does that publishes an empty retained
// message on each topic.
func (b *Service) ClearRetained(ctx context.Context, q RetainedQuery) (cleared int, last string, err error) {
	mqtt := b.MQTT()
	if mqtt == nil {
		return 0, "", coordinator.ErrStarting
	}
	ctx, cancel := context.WithTimeout(ctx, clearMax)
	defer cancel()
	q.Payload = 0
	found, err := b.retained(ctx, q)
	if err != nil {
		return 0, "", err
	}
	done := make(chan error, clearsAtOnce)
	wait := func() {
		select {
		case e := <-done:
			if e == nil {
				cleared++
			} else {
				err = e
			}
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	sent := 0
	for ; sent < len(found) && err == nil; sent++ {
		if sent >= clearsAtOnce {
			wait()
		}
		last = found[sent].Topic
		mqtt.Hub.Publish(&session.Message{Topic: last, QoS: 1, Retain: true}, session.Key{}, func(err error) { done <- err })
	}
	for left := min(sent, clearsAtOnce); left > 0 && ctx.Err() == nil; left-- {
		wait()
	}
	if err != nil {
		err = &apitype.UnavailableError{Reason: fmt.Sprintf("%d of %d retained messages were deleted; the outcome for the rest is unknown", cleared, len(found)), Err: err}
	}
	return cleared, last, err
}
