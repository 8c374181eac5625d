package broker

import (
	"context"
	"slices"

	"github.com/sluice-iot/sluice/shard/device/session"
)

// subscribe puts a subscription into the session and the node's index and announces
// it; fresh says that the session had none with this filter, ok is false when it has
// too many. announced, where it is not nil, waits until all nodes know. The shared
// subscriptions of a durable session are its shard's to announce.
func (s *live) subscribe(b *Broker, sub session.Subscription) (fresh, ok bool, announced func(context.Context) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.subs.Get(sub.Filter)
	if s.gone || old == nil && s.subscriptionsFull(b) {
		return false, false, nil
	}
	v := &subscriber{s, sub}
	if bell, _ := b.bell(sub.Filter); bell != "" {
		ok, announced = s.listen(b, bell, v, old)
		return old == nil, ok, announced
	}
	s.subs.Put(v)
	if s.elsewhere(b, sub.Filter) {
		return old == nil, true, nil
	}
	b.subs.put(v, old)
	s.expectAddressed(b, sub.Filter)
	if old == nil {
		announced = b.cluster.Subscribe(sub.Filter)
	}
	return old == nil, true, announced
}

// has reports whether the session has exactly this subscription.
func (s *live) has(sub session.Subscription) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.subs.Get(sub.Filter)
	return old != nil && old.sub == sub
}

// elsewhere reports whether the messages under a filter do not come by the index: the session's shard alone serves it,
// or they are answers.
func (s *live) elsewhere(b *Broker, filter string) bool {
	_, shared := session.SplitShared(filter)
	return shared && s.durable || b.answers(filter)
}

// unsubscribe reports whether there was a subscription with the filter.
func (s *live) unsubscribe(b *Broker, filter string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.subs.Get(filter)
	if v == nil {
		return false
	}
	s.subs.Remove(filter)
	s.feed.forget(filter)
	s.forget(b, v)
	return true
}

func (s *live) forget(b *Broker, v *subscriber) {
	if bell, _ := b.bell(v.sub.Filter); bell != "" {
		s.unlisten(b, bell, v)
	} else if !s.elsewhere(b, v.sub.Filter) {
		b.subs.remove(v)
		b.cluster.Unsubscribe(v.sub.Filter)
	}
}

func (b *Broker) unsubscribed(c *conn, filters []string) error {
	if len(filters) == 0 || !c.session.durable {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), announceMax)
	defer cancel()
	return b.cluster.Change(ctx, c.ref, nil, slices.Clone(filters))
}
