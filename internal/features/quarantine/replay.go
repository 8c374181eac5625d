package quarantine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/shard/device/quarantine"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// The messages of a batch share their commits. These bounds leave the node's capacity to devices.
	replayBatchMax      = 256
	replayBatchBytesMax = 4 << 20
	// replayDurationMax ends a request well before clients and proxies time out.
	replayDurationMax = 10 * time.Second
	replayErrorsMax   = 20
)

// replay is a message on its way out of the quarantine.
type replay struct {
	*quarantine.Message
	home   telemetry.ShardID
	mapped bool
	result chan telemetry.Result
}

// position pads the ID, so that messages of the same microsecond keep their order.
func (r *replay) position() httpapi.Position {
	return httpapi.Position{Time: r.Received, ID: fmt.Sprintf("%d-%020d", r.home, r.ID)}
}

func (r *replay) follows(p *httpapi.Position) bool {
	return p == nil || r.Received > p.Time || r.Received == p.Time && r.position().ID > p.ID
}

// startReplay does not wait for the commit.
func (b *Service) startReplay(r *replay) {
	r.result = make(chan telemetry.Result, 1)
	device := r.Device
	if topic := telemetry.ParseTopic(r.Topic); device == "" && topic.Kind == telemetry.TopicDevice {
		device = topic.ID // earlier releases kept none with a publish that a policy had refused
	}
	pub := &telemetry.Publish{Device: device, Topic: r.Topic, Payload: r.Payload, Received: r.Received, QoS: 1}
	mapped := b.Replay(pub) // first, because a payload for a rule may look like native telemetry
	if pub.Quarantine != "" {
		r.result <- telemetry.Result{Quarantined: 1, Reason: pub.Quarantine}
		return
	}
	if !mapped {
		if bad := stillBad(device, r.Payload); bad.Quarantined > 0 {
			r.result <- bad // publishing it would only quarantine it once more
			return
		}
	}
	r.mapped = mapped
	b.Publish(pub, func(result telemetry.Result) { r.result <- result })
}

// wait returns the result, and whether the message can leave the quarantine.
func (r *replay) wait(ctx context.Context) (result telemetry.Result, settled bool, err error) {
	select {
	case <-ctx.Done():
		return telemetry.Result{Unknown: 1}, false, &apitype.UnavailableError{Reason: "timed out waiting for the shard", Err: ctx.Err()}
	case result = <-r.result:
	}
	// The parts that a rule cannot read are in quarantine by themselves now, unlike those of a deleted device.
	partsKept := r.mapped && result.Reason != telemetry.ReasonAfterDeletion
	return result, result.Refused+result.Unknown == 0 && (result.Quarantined == 0 || partsKept), nil
}

// ReplayQuarantine publishes a quarantined message again, with payload in
// place of its own unless payload is nil. It leaves the quarantine only when
// the result holds no quarantined, refused or unknown message.
// ErrNotFound when there is no such message.
func (b *Service) ReplayQuarantine(ctx context.Context, id string, payload []byte) (telemetry.Result, error) {
	home, m, err := b.quarantined(ctx, id)
	if err != nil {
		return telemetry.Result{}, err
	}
	if payload != nil {
		m.Payload = payload
	}
	r := &replay{Message: &m, home: home}
	b.startReplay(r)
	result, settled, err := r.wait(ctx)
	if !settled {
		return result, err
	}
	return result, b.Store.RemoveQuarantined(ctx, home, m.ID)
}

// ReplayQuarantined replays up to q.Limit messages, oldest first, beginning after q.After. next is nil if none remains.
// After an error, the messages that may not have been stored are still in quarantine.
func (b *Service) ReplayQuarantined(ctx context.Context, q QuarantineQuery) (v1.QuarantineReplay, *httpapi.Position, error) {
	out := v1.QuarantineReplay{Errors: []v1.ReplayFailure{}}
	selected, err := b.selectReplays(ctx, q)
	if err != nil {
		return out, nil, err
	}
	deadline := time.Now().Add(replayDurationMax)
	for done := 0; done < len(selected); {
		if done > 0 && (done == q.Limit || time.Now().After(deadline)) {
			return out, new(selected[done-1].position()), nil
		}
		batch := firstReplayBatch(selected[done:min(len(selected), q.Limit)])
		if err := b.replayBatch(ctx, batch, &out); err != nil {
			return out, nil, err
		}
		done += len(batch)
	}
	return out, nil, nil
}

// selectReplays omits notes, which have nothing to replay.
func (b *Service) selectReplays(ctx context.Context, q QuarantineQuery) ([]*replay, error) {
	byShard, err := b.Store.Quarantined(ctx)
	if err != nil {
		return nil, err
	}
	after := q.After
	q.After = nil // Matches applies it to the opposite order
	var out []*replay
	for home, items := range byShard {
		for i := range items {
			r := &replay{Message: &items[i], home: home}
			isNote := r.Topic == "" && len(r.Payload) == 0
			if !isNote && r.follows(after) && q.Matches(new(DescribeQuarantined(home, r.Message))) {
				out = append(out, r)
			}
		}
	}
	slices.SortFunc(out, func(x, y *replay) int {
		if x.Received != y.Received {
			return cmp.Compare(x.Received, y.Received)
		}
		return cmp.Compare(x.position().ID, y.position().ID)
	})
	return out, nil
}

func firstReplayBatch(all []*replay) []*replay {
	bytes := 0
	for i, r := range all {
		if i == replayBatchMax || bytes >= replayBatchBytesMax {
			return all[:i]
		}
		bytes += len(r.Payload)
	}
	return all
}

func (b *Service) replayBatch(ctx context.Context, batch []*replay, out *v1.QuarantineReplay) error {
	for _, r := range batch {
		b.startReplay(r)
	}
	remove := map[telemetry.ShardID][]uint64{}
	for _, r := range batch {
		result, settled, err := r.wait(ctx)
		if err != nil {
			return err
		}
		if settled {
			remove[r.home] = append(remove[r.home], r.ID)
		}
		if settled && result.Quarantined == 0 {
			out.Replayed++
			continue
		}
		out.Kept++
		if len(out.Errors) < replayErrorsMax {
			id := DescribeQuarantined(r.home, r.Message).ID
			out.Errors = append(out.Errors, v1.ReplayFailure{ID: id, Reason: cmp.Or(result.Reason, "outcome unknown")})
		}
	}
	for home, ids := range remove {
		if err := b.Store.RemoveQuarantined(ctx, home, ids...); err != nil {
			return err
		}
	}
	return nil
}
