package uplink

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/queue"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

const (
	statusPoll = time.Second
	// statusInterval keeps a clock that drifts by 50 ppm within about a second.
	statusInterval = 6 * time.Hour
	// A flapping problem causes a burst of reports, and then one in each changeInterval.
	changeInterval = 5 * time.Minute
	changeBurst    = 10
	// Checkpoints are limited likewise, for a long backlog or an unavailable shard.
	checkpointInterval = 15 * time.Second
	checkpointBurst    = 5
)

// reporter sends the status over one connection, and takes the time from the replies.
type reporter struct {
	queue   *queue.Queue
	client  *client
	status  func() edgeproto.Status
	replies chan reply

	last     edgeproto.Status
	lastTime time.Time
}

type reply struct {
	edgeproto.Reply
	received time.Time
}

func (r *reporter) receive(payload []byte) {
	answer := reply{received: time.Now()}
	if json.Unmarshal(payload, &answer.Reply) == nil && len(r.replies) == 0 {
		r.replies <- answer
	}
}

func (r *reporter) send(ctx context.Context) error {
	r.last, r.lastTime = r.status(), time.Now()
	r.last.Mark = r.queue.Mark()
	if _, confirmed := r.queue.Time(); !confirmed {
		r.last.Losses = nil // their times are not repaired yet
	}
	payload, err := json.Marshal(r.last)
	if err == nil {
		err = r.client.Publish(ctx, &edge.Packet{Topic: edgeproto.TopicStatus, Payload: payload})
	}
	if err != nil {
		return fmt.Errorf("send the status: %w", err)
	}
	select {
	case answer := <-r.replies:
		if err := r.confirm(answer); err != nil {
			return err
		}
		return r.queue.Reconcile(r.last.Mark, answer.Receipt)
	case <-time.After(r.client.timeout):
		return errors.New("the cluster did not reply to the status")
	case <-ctx.Done():
		return ctx.Err()
	}
}

// confirm takes the time of a reply. It refuses one that would make the cluster's certificate expire, because the agent
// could then not reconnect to have it corrected.
func (r *reporter) confirm(answer reply) error {
	// The reply leaves last and is small, so the delay is mostly before it.
	theirs, limit := time.UnixMicro(answer.Time).Add(time.Since(answer.received)), r.client.trustedUntil
	if ours, _ := r.queue.Time(); theirs.After(limit) && theirs.Sub(ours) > time.Hour { // a connection can outlive the certificate
		return fmt.Errorf("the cluster's time is %s, but its certificate expires at %s: check the clock and certificate of the node",
			theirs.UTC().Format(time.RFC3339), limit.UTC().Format(time.RFC3339))
	}
	return r.queue.ConfirmTime(theirs, answer.received.Sub(r.lastTime))
}

func (r *reporter) run(ctx context.Context) error {
	changes := rate.NewLimiter(rate.Every(changeInterval), changeBurst)
	checkpoints := rate.NewLimiter(rate.Every(checkpointInterval), checkpointBurst)
	for {
		_, confirmed := r.queue.Time()
		due := !confirmed || time.Since(r.lastTime) > statusInterval
		if due || r.changed() && changes.Allow() || r.queue.CheckpointDue() && checkpoints.Allow() {
			if err := r.send(ctx); err != nil {
				return err
			}
		}
		if !retry.Wait(ctx, statusPoll) {
			return nil
		}
	}
}

func (r *reporter) changed() bool {
	now := r.status()
	drained := now.Backlog == 0 && r.last.Backlog > 0 // the reported messages may have been reduced to no batch
	usage := max(now.QueueBytes-r.last.QueueBytes, r.last.QueueBytes-now.QueueBytes) > now.QueueBytesMax/4
	return drained || usage || !slices.Equal(now.Losses, r.last.Losses) || !slices.Equal(now.Problems, r.last.Problems)
}
