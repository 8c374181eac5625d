package local

import (
	"fmt"
	"maps"
	"slices"
	"time"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/edge/relay"
	"github.com/sluice-iot/sluice/shard/device/session"
)

const (
	sessionExpiryMax   = 24 * time.Hour
	offlineSessionsMax = 250
	// subscriptionsMax is for all clients together, and below the cluster's limit for the uplink.
	subscriptionsMax = 5000
)

// clientSession complements mochi's session, which holds the subscriptions. It is guarded by broker.mu.
type clientSession struct {
	user   user         // immutable
	client *mqtt.Client // of the latest connection
	conn   *conn        // nil while the client is offline
	since  time.Time    // of the latest connect or disconnect
	expiry *time.Timer

	filters  map[string]*filterState
	received map[uint16]bool // QoS 2 publishes that await PUBREL

	queue    []*delivery
	inflight []*delivery
	bytes    int
	packetID uint16
}

type filterState struct {
	granted  bool
	qos      byte
	upstream string // the filter that it holds in the relay, or ""
}

// attach gives c its session. The caller holds broker.mu, as for the methods of broker in this file.
func (c *conn) attach(u user, clean bool) (resumed bool) {
	b, s := c.b, c.b.sessions[c.client.ID]
	if resumed = s != nil && !clean && s.user == u; resumed {
		s.expiry.Stop()
	} else {
		if s != nil {
			b.endSession(s)
		}
		s = &clientSession{user: u, filters: map[string]*filterState{}, received: map[uint16]bool{}}
		b.sessions[c.client.ID] = s
	}
	s.client, s.conn, s.since, c.session = c.client, c, time.Now(), s
	b.mirrorAll(s)
	return resumed
}

// detach releases the session of a connection that has ended.
func (c *conn) detach() {
	defer close(c.detached)
	b, s := c.b, c.session
	b.mu.Lock()
	defer b.mu.Unlock()
	if c.ready, c.ending = false, true; s == nil {
		return
	}
	s.conn, s.since = nil, time.Now()
	lifetime := min(time.Duration(c.client.Properties.Props.SessionExpiryInterval)*time.Second, sessionExpiryMax)
	if c.version < 5 && !c.client.Properties.Clean {
		lifetime = sessionExpiryMax
	}
	if b.closing || b.auth.policy.Load().account(s.user) == nil {
		c.will, lifetime = nil, 0
	}
	if c.willDelay = min(c.willDelay, lifetime); lifetime == 0 {
		b.endSession(s)
		return
	}
	b.mirrorAll(s)
	b.requeue(s)
	s.expiry = time.AfterFunc(lifetime, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if s.client == c.client && b.sessions[c.client.ID] == s {
			b.endSession(s)
		}
	})
	b.limitSessions()
}

// limitSessions ends the session that has been offline the longest if there are too many, as with random client IDs.
func (b *broker) limitSessions() {
	offline := slices.DeleteFunc(slices.Collect(maps.Values(b.sessions)), func(s *clientSession) bool { return s.conn != nil })
	if len(offline) > offlineSessionsMax {
		oldest := slices.MinFunc(offline, func(x, y *clientSession) int { return x.since.Compare(y.since) })
		b.faults.report(faultLimit, "offline_sessions", offlineSessionsMax, "client", oldest.client.ID)
		b.endSession(oldest)
	}
}

func (b *broker) endSession(s *clientSession) {
	if s.expiry != nil {
		s.expiry.Stop()
	}
	for filter := range s.filters {
		b.removeFilter(s, filter)
	}
	for _, d := range slices.Concat(s.inflight, s.queue) {
		b.settle(s, d, false)
	}
	s.inflight, s.queue = nil, nil
	b.mochi.UnsubscribeClient(s.client)
	b.mochi.Clients.Delete(s.client.ID)
	delete(b.sessions, s.client.ID)
}

// admitFilter authorizes a subscription, and pauses the deliveries until its SUBACK is sent.
func (c *conn) admitFilter(filter string) bool {
	b, s := c.b, c.session
	denial := b.auth.rights(s.user).subscribeDenial(filter)
	b.mu.Lock()
	defer b.mu.Unlock()
	if denial == "" && s.filters[filter] == nil && b.subscriptions == subscriptionsMax {
		denial = fmt.Sprintf("the agent has reached its limit of %d subscriptions", subscriptionsMax)
	}
	if denial != "" {
		b.faults.report(faultSubscribe, "client", c.client.ID, "user", s.user.name, "filter", fmt.Sprintf("%.256s", filter), "err", denial)
		return false
	}
	if c.ready = false; s.filters[filter] == nil {
		s.filters[filter] = &filterState{}
		b.subscriptions++
	}
	return true
}

func (c *conn) subscribed(sub packets.Subscription) {
	b, s := c.b, c.session
	b.mu.Lock()
	defer b.mu.Unlock()
	f := s.filters[sub.Filter]
	if !mqtt.IsSharedFilter(sub.Filter) && (sub.RetainHandling == 0 || sub.RetainHandling == 1 && !f.granted) {
		b.sendRetained(s, sub)
	}
	f.granted, f.qos = true, sub.Qos
	b.hold(f, b.upstream(s, sub.Filter))
}

func (b *broker) removeFilter(s *clientSession, filter string) {
	if f := s.filters[filter]; f != nil {
		b.hold(f, "")
		delete(s.filters, filter)
		b.subscriptions--
	}
}

// upstream returns the filter that a subscription currently needs in the cluster, or "". An offline session queues
// neither commands nor QoS 0 messages.
func (b *broker) upstream(s *clientSession, filter string) string {
	plain, _ := session.SplitShared(filter)
	upstream, f, r := relay.Upstream(plain), s.filters[filter], b.auth.rights(s.user)
	if device := relay.Device(upstream); !f.granted || device != "+" && !r.hasDevice(device) || r.subscribeDenial(upstream) != "" {
		return ""
	}
	if s.conn == nil && (f.qos == 0 || relay.IsCommand(upstream)) {
		return ""
	}
	return upstream
}

// mirrorAll updates the relay after a change of a session's connection or rights.
func (b *broker) mirrorAll(s *clientSession) {
	for filter, f := range s.filters {
		if upstream := b.upstream(s, filter); upstream != f.upstream {
			b.hold(f, upstream)
		}
	}
}

func (b *broker) hold(f *filterState, upstream string) {
	if upstream != "" {
		b.relay.Add(upstream)
	}
	if f.upstream != "" {
		b.relay.Remove(f.upstream)
	}
	f.upstream = upstream
}
