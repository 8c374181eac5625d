package clients

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/shard/device/session"
)

const endMax = 10 * time.Second

const endTries = 5 // a client that connects again at once may be faster

const leftMax = time.Second

const leftLook = 5 * time.Millisecond

var (
	connections = noderpc.Method[*broker.ConnectionQuery, []broker.Connection]{Name: "connections", Bulk: true}
	// DisconnectMethod asks a node to end connections.
	DisconnectMethod = noderpc.Method[session.Ref, bool]{Name: "disconnect"}
	lost             = noderpc.Method[string, uint64]{Name: "lost"} // messages of a client, as far as a node knows
)

func (b *Service) serveClients() {
	connections.Handle(b.Nodes, func(_ context.Context, q *broker.ConnectionQuery) ([]broker.Connection, error) {
		if m := b.MQTT(); m != nil {
			return m.Broker.Connections(q)
		}
		return nil, nil
	})
	DisconnectMethod.Handle(b.Nodes, func(_ context.Context, ref session.Ref) (bool, error) {
		m := b.MQTT()
		return m != nil && m.Broker.Disconnect(ref), nil
	})
	lost.Handle(b.Nodes, func(_ context.Context, client string) (uint64, error) {
		if m := b.MQTT(); m != nil {
			return m.Broker.Lost(client), nil
		}
		return 0, nil
	})
}

// Clients answers in ascending byte order of the client ids, see ClientQuery. ErrInvalid
// for a question that makes no sense.
func (b *Service) Clients(ctx context.Context, q ClientQuery) ([]v1.MQTTClient, error) {
	sel := session.Selection{After: q.After, Limit: q.Limit, Prefix: q.Prefix, Contains: q.Contains, Connected: q.Connected, Durable: q.Durable}
	sel.IDs = q.IDs
	if q.Node != "" {
		m, ok := b.Meta.State().Nodes[q.Node]
		if !ok {
			return nil, coordinator.WithKind(fmt.Errorf("node %s is not in this cluster: see sluice nodes list", q.Node), v1.ErrInvalid)
		}
		sel.Node = m.Peer()
	}
	if q.Address != "" || q.Protocol != "" {
		return b.connectedClients(ctx, &broker.ConnectionQuery{Selection: sel, Address: q.Address, Protocol: q.Protocol})
	}
	return b.FindClients(ctx, &sel)
}

// FindClients are sessions with what the nodes know of their connections. A node that does not answer
// leaves its part out.
func (b *Service) FindClients(ctx context.Context, sel *session.Selection) ([]v1.MQTTClient, error) {
	sessions, err := b.Sessions.Clients(ctx, sel)
	if err != nil {
		return nil, err
	}
	q := &broker.ConnectionQuery{Selection: session.Selection{Whole: sel.Whole}}
	peers := map[string]bool{}
	for i := range sessions {
		if s := &sessions[i]; s.Connected {
			q.IDs, peers[s.Node] = append(q.IDs, s.Client), true
		}
	}
	known := map[session.Ref]*broker.Connection{}
	asking, cancel := context.WithTimeout(ctx, coordinator.ConnectionsTimeout)
	defer cancel()
	for _, a := range connections.AskAll(asking, b.Nodes, slices.Collect(maps.Keys(peers)), q) {
		for i := range a.Value {
			c := &a.Value[i]
			known[session.Ref{Client: c.Client, Epoch: c.Epoch}] = c
		}
	}
	out := make([]v1.MQTTClient, len(sessions))
	for i := range sessions {
		out[i] = describeClient(&sessions[i], known[session.Ref{Client: sessions[i].Client, Epoch: sessions[i].Epoch}])
	}
	return out, nil
}

// connectedClients begins with the connections, for what only their nodes know.
func (b *Service) connectedClients(ctx context.Context, q *broker.ConnectionQuery) ([]v1.MQTTClient, error) {
	if q.Address != "" {
		if _, err := broker.ParseAddress(q.Address); err != nil {
			return nil, coordinator.WithKind(err, v1.ErrInvalid)
		}
	}
	peers := slices.DeleteFunc(b.Meta.Peers(), func(peer string) bool { // of a node that is gone nobody is connected
		return q.Node != "" && q.Node != peer || peer != b.Peer && !b.Alive(peer)
	})
	type found struct {
		broker.Connection
		peer string
	}
	var all []found
	asking, cancel := context.WithTimeout(ctx, coordinator.ConnectionsTimeout)
	defer cancel()
	for _, a := range connections.AskAll(asking, b.Nodes, peers, q) {
		if a.Err != nil {
			return nil, &apitype.UnavailableError{Reason: a.Peer + " did not report its connected clients", Err: a.Err}
		}
		for _, c := range a.Value {
			all = append(all, found{c, a.Peer})
		}
	}
	slices.SortFunc(all, func(x, y found) int { return cmp.Or(cmp.Compare(x.Client, y.Client), cmp.Compare(y.Epoch, x.Epoch)) })
	all = slices.CompactFunc(all, func(x, y found) bool { return x.Client == y.Client }) // one that is moving is on two nodes
	all = all[:min(len(all), q.Limit)]
	if len(all) == 0 {
		return nil, nil
	}
	ids := make([]string, len(all))
	for i := range all {
		ids[i] = all[i].Client
	}
	sessions, err := b.Sessions.Clients(ctx, &session.Selection{IDs: ids})
	if err != nil {
		return nil, err
	}
	out := make([]v1.MQTTClient, len(all))
	for i := range all {
		c := &all[i]
		s := session.Info{Client: c.Client, Identity: c.Identity, Epoch: c.Epoch, Node: c.peer, Connected: true, Durable: c.Durable}
		if at, ok := slices.BinarySearchFunc(sessions, c.Client, func(x session.Info, id string) int { return cmp.Compare(x.Client, id) }); ok && sessions[at].Epoch == c.Epoch {
			s = sessions[at]
		}
		out[i] = describeClient(&s, &c.Connection)
	}
	return out, nil
}

// describeClient joins what the shard of a client knows with what its node does, if it has said so.
func describeClient(s *session.Info, c *broker.Connection) v1.MQTTClient {
	out := v1.MQTTClient{ID: s.Client, Connected: s.Connected, Identity: s.Identity, Since: v1.Time(s.Since), Durable: s.Durable,
		Subscriptions: s.Subscriptions, Queued: s.Queued, QueuedBytes: s.QueuedBytes}
	out.Node, _, _ = cluster.SplitPeer(s.Node)
	if out.Durable {
		out.Expiry = s.Expiry / time.Second.Microseconds()
	}
	if s.Ends > 0 {
		ends := v1.Time(s.Ends)
		out.Ends = &ends
	}
	out.User = s.Identity
	filters := s.Subs
	if c != nil && s.Connected {
		out.User = cmp.Or(c.User, s.Identity)
		out.Address, out.Transport, out.Protocol, out.KeepAlive = c.Address, c.Transport, c.Protocol, &c.KeepAlive
		out.InFlight, out.Queued, out.QueuedBytes = c.InFlight, max(c.Queued, s.Queued), max(c.QueuedBytes, s.QueuedBytes)
		out.Subscriptions, filters = c.Subscriptions, c.Subs
	}
	for _, f := range filters {
		out.Filters = append(out.Filters, v1.MQTTSubscription{Filter: f.Filter, QoS: int(f.QoS), NoLocal: f.NoLocal, RetainAsPublished: f.RetainAsPublished, Identifier: f.ID})
	}
	if s.Will != nil {
		out.Will = &v1.MQTTWill{RetainedMessage: describeRetained(s.Will, len(s.Will.Payload)), Retain: s.Will.Retain, Delay: s.WillDelay / time.Second.Microseconds()}
		out.Will.Expires, out.Will.From = nil, ""
	}
	return out
}

// Client is one of them with its subscriptions and its will; ErrNotFound when it has no session.
func (b *Service) Client(ctx context.Context, id string) (v1.MQTTClient, error) {
	found, err := b.FindClients(ctx, &session.Selection{IDs: []string{id}, Whole: true})
	if err == nil && len(found) == 0 {
		err = noSession(id)
	}
	if err != nil {
		return v1.MQTTClient{}, err
	}
	// It may have been connected to any node, and its queue as well.
	ctx, cancel := context.WithTimeout(ctx, coordinator.ConnectionsTimeout)
	defer cancel()
	sum := uint64(0)
	for _, part := range lost.AskAll(ctx, b.Nodes, b.Reachable(), id) {
		sum += part.Value
	}
	found[0].Lost = &sum
	found[0].Refused, err = b.Refusals(ctx, id)
	return found[0], err
}

func noSession(id string) error {
	return coordinator.WithKind(fmt.Errorf("client %q has no session", id), v1.ErrNotFound)
}

// Disconnect closes the connection of a client, and reports whether it had one. With end its session ends
// too, as by a clean start; ErrNotFound when it has none.
func (b *Service) Disconnect(ctx context.Context, id string, end bool) (was bool, err error) {
	mqtt := b.MQTT()
	if mqtt == nil {
		return false, coordinator.ErrStarting
	}
	ctx, cancel := context.WithTimeout(ctx, endMax)
	defer cancel()
	for try := 0; ; try++ {
		found, err := b.Sessions.Clients(ctx, &session.Selection{IDs: []string{id}})
		if err != nil {
			return was, err
		}
		if len(found) == 0 {
			if try > 0 {
				return was, nil
			}
			return false, noSession(id)
		}
		s := &found[0]
		if s.Connected {
			was = true
			if err := b.EndConnection(ctx, s); err != nil && !end {
				return was, &apitype.UnavailableError{Reason: "the client's node is not responding", Err: err}
			}
		}
		if !end {
			return was, nil
		}
		err = mqtt.Hub.End(ctx, id, s.Identity)
		if again := errors.Is(err, session.ErrIdentity) || errors.Is(err, session.ErrFenced); err == nil || !again || try == endTries {
			if err != nil {
				err = &apitype.UnavailableError{Reason: "the session may not have ended", Err: err}
			}
			return was, err
		}
	}
}

// EndConnection has the node of a client close its connection, and waits a moment until the client's shard knows.
func (b *Service) EndConnection(ctx context.Context, s *session.Info) error {
	if _, err := DisconnectMethod.Ask(ctx, b.Nodes, s.Node, session.Ref{Client: s.Client, Epoch: s.Epoch}); err != nil {
		return err
	}
	for began := time.Now(); time.Since(began) < leftMax && ctx.Err() == nil; time.Sleep(leftLook) {
		if now, err := b.Sessions.Clients(ctx, &session.Selection{IDs: []string{s.Client}}); err != nil || len(now) == 0 || !now[0].Connected || now[0].Epoch != s.Epoch {
			break
		}
	}
	return nil
}
