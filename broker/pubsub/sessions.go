package pubsub

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// Shards is the replicated part: the sessions in the logs of the shards.
type Shards interface {
	// Count is the number of shards.
	Count() uint32
	// Groups is that with the shards that have no devices any more.
	Groups() uint32
	// Submit sends a batch to the leader of a shard; done is called exactly once.
	Submit(id telemetry.ShardID, batch []byte, done func(answer []byte, err error))
	// Fetch asks the leader for what is queued for a session from a number on, and
	// for the newest number. session.ErrFenced is lost on the way: it is any error
	// that Fenced reports.
	Fetch(ctx context.Context, id telemetry.ShardID, ref session.Ref, from uint64) (items []session.Item, last uint64, err error)
	// Fenced reports whether an error of Fetch means that the session is another's.
	Fenced(err error) bool
	// Settled waits until the leader's announcements are known to all nodes.
	Settled(ctx context.Context, id telemetry.ShardID) error
	// Wanted reports whether a durable session of a shard has subscribed to a topic.
	Wanted(ctx context.Context, id telemetry.ShardID, topic string) (bool, error)
	// WillSent waits until the will of a client that is due has been sent.
	WillSent(ctx context.Context, id telemetry.ShardID, client string) error
	// Retained reads on where c is, and moves it. An error is about shards that c comes to
	// again.
	Retained(ctx context.Context, c *session.Cursor) ([]*session.Message, error)
	// Leads reports whether this node leads a shard right now.
	Leads(id telemetry.ShardID) bool
}

// ShardOf is the shard of a client's session.
func (h *Hub) ShardOf(client string) telemetry.ShardID {
	return telemetry.ShardOf(client, h.shards.Count())
}

// await is the done of an operation that somebody waits for.
type await chan result

type result struct {
	answer session.Answer
	err    error
}

func (a await) done(answer session.Answer, err error) { a <- result{answer, err} }

func (a await) wait(ctx context.Context) ([]byte, error) {
	select {
	case r := <-a:
		if r.err != nil {
			return nil, r.err
		}
		return r.answer.Body, r.answer.Status.Err()
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for the shard of the session: %w", ctx.Err())
	}
}

// kickMax bounds the wait for the node that had a session.
const kickMax = time.Second

func (h *Hub) kick(ctx context.Context, node string, ref session.Ref) {
	if !h.net.Connected(node) {
		return // fenced anyway
	}
	ctx, cancel := context.WithTimeout(ctx, kickMax)
	defer cancel()
	body := wire.AppendUint(wire.AppendString([]byte{kickVersion}, ref.Client), ref.Epoch)
	if _, err := h.net.Call(ctx, node, FrameKick, body); err != nil {
		h.log.Debug("timeout waiting for the previous node to close the session", "client", ref.Client, "peer", node, "err", err)
	}
}

// AcceptKick closes the connection of a client whose session another node has
// taken. It never blocks.
func (h *Hub) AcceptKick(body []byte, reply func([]byte, error)) {
	r := wire.NewReader(body)
	if v := r.Byte(); v == kickSettle || v == kickProgress {
		reply(h.acceptSettle(v, r))
		return
	} else if v != kickVersion {
		reply(nil, errVersion(v, kickVersion))
		return
	}
	ref := session.Ref{Client: r.String(), Epoch: r.Uint()}
	if r.Err() != nil {
		reply(nil, r.Err())
		return
	}
	h.client().Fence(ref)
	reply(nil, nil)
}

// Disconnect ends a connection. A will that is due waits at least minDelay; sent is
// the number of the last queued message that was on the wire.
func (h *Hub) Disconnect(ref session.Ref, will bool, minDelay, expiry time.Duration, sent uint64) {
	h.reportDisconnect(ref, session.AppendDisconnect(nil, ref, will, minDelay.Microseconds(), expiry.Microseconds(), sent))
}

// Change brings new and removed subscriptions into a durable session and returns
// when no node routes without them.
func (h *Hub) Change(ctx context.Context, ref session.Ref, add []session.Subscription, remove []string) error {
	a := make(await, 1)
	h.submitFor(ref.Client, session.AppendSubscribe(nil, ref, add, remove), a.done)
	if _, err := a.wait(ctx); err != nil {
		return err
	}
	return h.Confirm(ctx, ref, add)
}

// Confirm is Change for subscriptions that the session already has. It commits nothing, but still waits for both
// announcements: an earlier connection may have ended before the shard's was complete, and this node's, which brings
// messages of QoS 0, began only when the session was resumed.
func (h *Hub) Confirm(ctx context.Context, ref session.Ref, subs []session.Subscription) error {
	if err := h.awaitShard(ctx, ref, subs); err != nil {
		return err
	}
	return h.board.wait(ctx, h.cfg.Self, h.board.versionOf(h.cfg.Self, subs), h.others())
}

// awaitShard waits until all nodes know the filters that the shard of a session announces for it.
func (h *Hub) awaitShard(ctx context.Context, ref session.Ref, add []session.Subscription) error {
	return h.between(ctx, func() error {
		id := h.ShardOf(ref.Client)
		for i := range add {
			if !covered(id, h.shards.Count(), add[i].Filter) {
				return h.shards.Settled(ctx, id)
			}
		}
		return nil
	})
}

// covered reports whether every message of QoS 1 and 2 under a filter goes to the
// shard by itself, so that nobody needs to know of the filter: a device's commands,
// when the client has the device's id. Telemetry is not sent there by itself.
func covered(id telemetry.ShardID, count uint32, filter string) bool {
	home := session.HomeOf(filter)
	return commandTopic(filter) && telemetry.ShardOf(home, count) == id && !session.Matches(filter, "devices/"+home+"/telemetry")
}

// commandTopic reports whether a topic or filter is one below a device.
func commandTopic(topic string) bool {
	return session.HomeOf(topic) != "" && session.HomeOf(topic) != topic
}

// Ack says that a queued message is the client's.
func (h *Hub) Ack(ref session.Ref, seq uint64) {
	body := make([]byte, 0, len(ref.Client)+framingBytes)
	h.submitFor(ref.Client, session.AppendAck(body, ref, seq), h.fencing(ref, nil))
}

// Release says that the client has a message of QoS 2; done is called when that is
// certain, and not otherwise.
func (h *Hub) Release(ref session.Ref, seq uint64, done func()) {
	h.submitFor(ref.Client, session.AppendRelease(nil, ref, seq), h.fencing(ref, func([]byte) { done() }))
}

// Number gives a publish of QoS 2 the number by which every node recognises it, and settles
// who takes it. Until Forget, whatever comes under the same packet id is the same publish.
// done is called exactly once.
func (h *Hub) Number(ref session.Ref, id uint16, topic string, done func(session.Receipt, error)) {
	now := h.routes.find(topic, 0, nil, h.reachable)
	t := now.takers(h.cfg.Self)
	h.submitFor(ref.Client, session.AppendReceive(nil, ref, id, t.encode()), func(a session.Answer, err error) {
		if err == nil {
			err = a.Status.Err()
		}
		if err != nil {
			done(session.Receipt{}, err)
			return
		}
		done(session.DecodeReceipt(a.Body))
	})
}

// PublishOnce publishes a message that has a number, unless it has been delivered under it.
// done is called exactly once, as by Publish, and not before the shard knows of the delivery.
func (h *Hub) PublishOnce(ref session.Ref, id uint16, r session.Receipt, m *session.Message, done func(error)) {
	if r.Delivered {
		done(nil)
		return
	}
	h.publishNumbered(ref, r, m, func(err error) {
		if err != nil {
			done(err)
			return
		}
		h.submitFor(ref.Client, session.AppendDelivered(nil, ref, id), func(a session.Answer, err error) {
			if err == nil {
				err = a.Status.Err()
			}
			done(err)
		})
	})
}

func (h *Hub) publishNumbered(ref session.Ref, r session.Receipt, m *session.Message, done func(error)) {
	chosen, err := decodeTakers(r.Takers)
	if err != nil {
		done(err)
		return
	}
	h.publish(m, session.Key{Client: ref.Client, Number: r.Number}, chosen, done)
}

// Forget ends a publish of QoS 2; done is called exactly once, with nil when that is certain.
func (h *Hub) Forget(ref session.Ref, id uint16, done func(error)) {
	fence := h.fencing(ref, nil)
	h.submitFor(ref.Client, session.AppendForget(nil, ref, id), func(a session.Answer, err error) {
		fence(a, err)
		if err == nil {
			err = a.Status.Err()
		}
		done(err)
	})
}

// Enqueue puts a message into a durable session's queue, if there is room. done is called
// once, when the message has passed the log, or has been lost on the way to it.
func (h *Hub) Enqueue(ref session.Ref, m *session.Message, qos byte, retain bool, ids []uint32, done func()) {
	fence := h.fencing(ref, nil)
	h.queueFor(classOf(m.Urgent()), ref.Client, operation{body: session.AppendEnqueue(nil, ref, m, qos, retain, ids), done: func(a session.Answer, err error) {
		fence(a, err)
		done()
	}})
}

// Attach tells the shard, after it was out of reach, that the client is still here.
func (h *Hub) Attach(ref session.Ref) {
	h.submitFor(ref.Client, session.AppendAttach(nil, ref), h.fencing(ref, nil))
}

// fencing closes the connection of a session that is another's by now.
func (h *Hub) fencing(ref session.Ref, ok func([]byte)) func(session.Answer, error) {
	return func(a session.Answer, err error) {
		switch {
		case err == nil && a.Status == session.StatusFenced:
			h.client().Fence(ref)
		case err == nil && a.Status == session.StatusGivenUp:
			h.interrupt(ref)
		case err == nil && a.Status == session.StatusOK && ok != nil:
			ok(a.Body)
		}
	}
}

// Fetch gets what is queued for a session from a number on. done is called once, on
// another goroutine, unless the session is fenced or the hub ends.
func (h *Hub) Fetch(ref session.Ref, from uint64, done func(items []session.Item, last uint64)) {
	h.spawn(func() {
		for h.ctx.Err() == nil {
			ctx, cancel := context.WithTimeout(h.ctx, fetchTimeout)
			items, last, err := h.shards.Fetch(ctx, h.ShardOf(ref.Client), ref, from)
			cancel()
			if err == nil {
				done(items, last)
				return
			}
			if h.shards.Fenced(err) {
				h.client().Fence(ref)
				return
			}
			h.log.Debug("session queue not fetched yet", "client", ref.Client, "err", err)
			select {
			case <-h.ctx.Done():
			case <-time.After(laneRetryMax):
			}
		}
	})
}

const fetchTimeout = 5 * time.Second

// Retained reads the next retained messages under a filter, wherever they live. After an
// error, about shards out of reach, c comes to them again.
func (h *Hub) Retained(ctx context.Context, c *session.Cursor) ([]*session.Message, error) {
	if err := h.gate.Pass(ctx); err != nil {
		return nil, err
	}
	h.gate.Leave()
	found, err := h.shards.Retained(ctx, c)
	if h.gate.Closed() { // the next call waits for the end of the pause
		err = nil
	}
	return found, err
}

// Publish gives m to all who are entitled to it: durable sessions and the retained
// message of its topic first, through the logs, and then the clients that are
// connected to any node. done is called exactly once, not before m is safe for
// those who are away; after an error, which may be session.ErrFull for a message
// that is to be retained, nothing has been delivered. Messages of one goroutine on
// one topic stay in order. What is published on a topic of telemetry is taken to be
// committed: it waits for its readers' shards as long as their leaders are heard, and no
// longer.
func (h *Hub) Publish(m *session.Message, key session.Key, done func(error)) {
	h.publish(m, key, nil, done)
}

func (h *Hub) publishNow(m *session.Message, key session.Key, chosen takers, done func(error)) {
	if m.QoS == 0 || h.mayRoute(waitingPublish{m, key, chosen, done}) {
		h.route(m, key, chosen, done)
	}
}

func (h *Hub) route(m *session.Message, key session.Key, chosen takers, done func(error)) {
	if m.From.Has(fence.Withdrawn) {
		done(fence.ErrWithdrawn)
		return
	}
	r := h.routes.find(m.Topic, key.Print(), chosen, h.reachable)
	m.Unwanted = !r.wanted
	m.Unclaimed = !r.claimed
	if m.QoS > 0 && commandTopic(m.Topic) && telemetry.ParseTopic(m.Topic).Kind == telemetry.TopicOther {
		home := telemetry.ShardOf(session.HomeOf(m.Topic), h.shards.Count())
		r.toShard(home)
		if m.Unwanted && m.Tell {
			done = h.learnWanted(m, home, done)
		}
	}
	if m.QoS == 0 {
		r.onlyGroups()
	}
	if m.QoS == 0 && !m.Retain && !committed(m) {
		h.holdUnreachable(&r, m)
	}
	if !m.Retain && len(r.shards) == 0 && h.lines.free(m.Topic) {
		h.toNodes(&r, m, key, done)
		return
	}
	h.inLine(r, m, key, done)
}

// wantedMax is how long a publisher waits to hear whether its message is wanted.
const wantedMax = time.Second

// learnWanted asks the shard of a device, once it has a message, whether the device has
// subscribed: other nodes do not know (covered).
func (h *Hub) learnWanted(m *session.Message, home telemetry.ShardID, done func(error)) func(error) {
	return func(err error) {
		if err != nil {
			done(err)
			return
		}
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), wantedMax)
			defer cancel()
			wanted, err := h.shards.Wanted(ctx, home, m.Topic)
			m.Unwanted = m.Unwanted && !wanted && err == nil
			done(nil)
		}()
	}
}

// inLine routes a message that has to go into a log, or comes behind one on its topic.
func (h *Hub) inLine(r route, m *session.Message, key session.Key, done func(error)) {
	t := &turn{retains: m.Retain}
	logged := func(err error) {
		h.lines.leave(m.Topic, t, func() {
			if err != nil {
				done(err)
				return
			}
			h.toNodes(&r, m, key, done)
		})
	}
	t.start = func() {
		if m.Retain {
			h.keep(&r, m, key, t, logged)
		} else {
			h.toShards(&r, m, key, logged)
		}
	}
	h.lines.enter(m.Topic, t)
}

// keep puts a message that is to be retained into the log of its topic, and then into
// the others.
func (h *Hub) keep(r *route, m *session.Message, key session.Key, t *turn, done func(error)) {
	home := telemetry.ShardOf(session.HomeOf(m.Topic), h.shards.Count())
	groups := r.shards[home]
	delete(r.shards, home)
	op := operation{body: session.AppendMessage(nil, m, groups, key, true), from: m.From}
	op.done = func(a session.Answer, err error) {
		if err == nil {
			err = a.Status.Err()
		}
		if err != nil {
			done(err)
			return
		}
		h.toShards(r, m, key, done)
		h.lines.kept(m.Topic, t)
	}
	h.queue(classOf(m.Urgent()), home, op)
}

// toShards puts m into the logs of the shards that want it.
func (h *Hub) toShards(r *route, m *session.Message, key session.Key, done func(error)) {
	if len(r.shards) == 0 {
		done(nil)
		return
	}
	if committed(m) {
		h.follow(r, m, key, done)
		return
	}
	g := &gathering{left: len(r.shards)}
	logged := func(a session.Answer, err error) {
		if err == nil {
			err = a.Status.Err()
		}
		if last, err := g.one(err); last {
			done(err)
		}
	}
	for id, groups := range r.shards {
		body := make([]byte, 0, encodedBytes(m)+framingBytes)
		h.submitPublished(m, id, operation{body: session.AppendMessage(body, m, groups, key, false), done: logged})
	}
}

// SendWill publishes a will that is due.
func (h *Hub) sendWill(id telemetry.ShardID, w session.Will) {
	h.client().Will(h.fenceWill(willKey{id, w.ID}, w), func(err error) { h.endWill(id, w.ID, err) })
}

// endWill reports a will as sent. After an error, the shard offers it again.
func (h *Hub) endWill(id telemetry.ShardID, will uint64, err error) {
	if err == nil || errors.Is(err, session.ErrFull) {
		h.submit(id, session.AppendWillSent(nil, will), func(session.Answer, error) { h.willDone(id, will) })
		return
	}
	h.willDone(id, will)
}
