package clients

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/broker/tap"
	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/telemetry"
)

type watchRequest struct {
	Filter string
	After  map[telemetry.NodeID]tap.Position
	Limit  int
}

type watchResponse struct {
	Messages    []v1.Message
	Next        tap.Position
	Since       int64
	Skipped     uint64
	Interrupted bool
	Full        bool // see tap.ErrFull
}

var askWatch = noderpc.Method[*watchRequest, watchResponse]{Name: "watch-messages", Bulk: true}

const (
	// watchWait keeps a page live while a node hangs.
	watchWait = 3 * time.Second
	// watchedMax bounds the messages that all nodes together send for one request.
	watchedMax = 3 * v1.MessagesLimitMax
	// retainedShown are enough for a look. The list of retained messages has pages.
	retainedShown = 100
)

func (b *Service) serveWatches() {
	if b.Tap == nil {
		return
	}
	askWatch.Handle(b.Nodes, func(_ context.Context, r *watchRequest) (watchResponse, error) {
		batch, err := b.Tap.Read(r.Filter, r.After[b.Node], r.Limit)
		if errors.Is(err, tap.ErrFull) {
			return watchResponse{Full: true}, nil
		}
		out := watchResponse{Next: batch.Next, Since: batch.Since, Skipped: batch.Skipped, Interrupted: batch.Interrupted}
		for _, m := range batch.Messages {
			out.Messages = append(out.Messages, b.describeLive(m))
		}
		return out, err
	})
}

// WatchMessages starts or prolongs the watch of a filter on all nodes. A node that does not respond causes a warning.
// The position is for the next query, and the list has no cursor. ErrInvalid is for a wrong filter or position.
func (b *Service) WatchMessages(ctx context.Context, q MessageQuery) (list v1.MessageList, position []byte, err error) {
	if strings.HasPrefix(q.Filter, "$") { // requests on them carry credentials
		return list, nil, coordinator.WithKind(fmt.Errorf("filter %.200q begins with $: reserved topics cannot be watched", q.Filter), v1.ErrInvalid)
	}
	if err := broker.CheckFilter(q.Filter); err != nil {
		return list, nil, coordinator.WithKind(err, v1.ErrInvalid)
	}
	var after map[telemetry.NodeID]tap.Position
	if q.Position != nil && json.Unmarshal(q.Position, &after) != nil {
		return list, nil, coordinator.WithKind(errors.New("invalid cursor: omit it to start over"), v1.ErrInvalid)
	}
	next, err := b.readWatches(ctx, &list, q, after)
	if err != nil {
		return list, nil, err
	}
	if q.Retained {
		b.addRetained(ctx, &list, q.Filter)
	}
	position, err = json.Marshal(next)
	return list, position, err
}

// readWatches merges the messages of all nodes into list, and returns the next positions.
func (b *Service) readWatches(ctx context.Context, list *v1.MessageList, q MessageQuery, after map[telemetry.NodeID]tap.Position) (map[telemetry.NodeID]tap.Position, error) {
	ctx, cancel := context.WithTimeout(ctx, watchWait)
	defer cancel()
	peers := b.Reachable()
	request := &watchRequest{Filter: q.Filter, After: after, Limit: min(q.Limit, watchedMax/len(peers))}
	answers := map[string]noderpc.Answer[watchResponse]{}
	for _, a := range askWatch.AskAll(ctx, b.Nodes, peers, request) {
		answers[a.Peer] = a
	}
	next := map[telemetry.NodeID]tap.Position{}
	for _, peer := range slices.Compact(slices.Sorted(slices.Values(append(peers, b.Meta.Peers()...)))) {
		id, _, _ := cluster.SplitPeer(peer)
		a, asked := answers[peer]
		switch {
		case a.Value.Full:
			return nil, &apitype.UnavailableError{Reason: tap.ErrFull.Error()}
		case !asked || a.Err != nil:
			next[id] = after[id]
			list.Warnings = append(list.Warnings, unwatched(id))
			continue
		case a.Value.Interrupted:
			list.Warnings = append(list.Warnings, fmt.Sprintf("the watch on node %s was interrupted, so messages may be missing", id))
		}
		next[id] = a.Value.Next
		list.Messages = append(list.Messages, a.Value.Messages...)
		list.Skipped += a.Value.Skipped
		list.Since = max(list.Since, v1.Time(a.Value.Since))
	}
	slices.SortStableFunc(list.Messages, func(x, y v1.Message) int { return cmp.Compare(*x.Received, *y.Received) })
	excess := max(0, len(list.Messages)-q.Limit)
	list.Messages = list.Messages[excess:]
	if after != nil {
		list.Skipped += uint64(excess)
	}
	return next, nil
}

func unwatched(node telemetry.NodeID) string {
	return fmt.Sprintf("node %s is not responding, so the messages of its clients are missing", node)
}

func (b *Service) addRetained(ctx context.Context, list *v1.MessageList, filter string) {
	found, err := b.Shards.ListRetained(ctx, filter, "", retainedShown+1, tap.PayloadBytesMax)
	if err != nil {
		list.Warnings = append(list.Warnings, fmt.Sprintf("the retained messages are not available: %v", err))
		return
	}
	list.MoreRetained = len(found) > retainedShown
	for _, m := range found[:min(len(found), retainedShown)] {
		list.Retained = append(list.Retained, b.describeKept(m.Message, m.Size))
	}
}

// PublishFor publishes in the name of a user, and returns when the message is durable or has reached its subscribers.
// A *TopicError means that nobody has got it. After other errors the outcome is unknown.
func (b *Service) PublishFor(ctx context.Context, msg *TopicMessage) (v1.Message, error) {
	m := b.MQTT()
	if m == nil || m.Publisher == nil {
		return v1.Message{}, errNoBroker
	}
	allowed := func() bool { return true }
	from := &broker.Sender{Credentials: broker.Credentials{Remote: &net.TCPAddr{}}, User: msg.User, MaySend: allowed, MayPublish: allowed}
	var published *tap.Message
	options := &broker.PostOptions{Retain: msg.Retain, Report: func(e *tap.Event) { published = e.Copy() }}
	err := m.Publisher.PostFrom(ctx, from, &telemetry.Publish{Topic: msg.Topic, Payload: msg.Payload, QoS: msg.QoS}, options)
	if published == nil || err != nil && published.Outcome != tap.Quarantined {
		return v1.Message{}, topicError(cmp.Or(err, broker.ErrOutcomeUnknown))
	}
	return b.describeLive(published), nil
}
