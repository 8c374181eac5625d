package broker

import (
	"context"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/shard/device/session"
)

// Address is an ordinary topic of a mailbox. A subscriber that only watches, such as a logger or a bridge, must not fetch from
// it, so a filter has to name the owner, or the client has to be the gateway.
type Address struct {
	Topic string
	// OwnerLevels has a bit for each level of Topic that names the owner of the mailbox.
	OwnerLevels uint32
	// Gateway is the will topic of the clients that may have wildcards in those levels; "" means none.
	Gateway string
}

// namedBy reports whether a filter that matches the topic has no wildcard for its owner.
func (a *Address) namedBy(filter string) bool {
	levels := a.OwnerLevels
	for level := range strings.SplitSeq(filter, "/") {
		if level == "#" || level == "+" && levels&1 != 0 {
			break
		}
		levels >>= 1
	}
	return levels == 0
}

var willSeed = maphash.MakeSeed()

// willKey stands for a will topic, which a connection would otherwise have to keep.
func willKey(topic string) uint64 { return maphash.String(willSeed, topic) }

func (s *live) isGateway(will string) bool { return will != "" && s.willKey == willKey(will) }

// fetches reports whether a subscription that matches an address may fetch from it.
func (v *subscriber) fetches(a *Address) bool {
	return (a.namedBy(v.sub.Filter) || v.s.isGateway(a.Gateway)) && v.s.rights.Allow(auth.Receive, a.Topic)
}

// Addressed reports whether the mailbox serves addresses, instead of the filters in its News.
func (m *Mailbox) Addressed() bool { return m.addressed }

// Fetches reports whether the session of the mailbox has a subscription that may fetch from an address.
func (m *Mailbox) Fetches(a Address) bool {
	return slices.ContainsFunc(m.subscribersOf(a.Topic), func(v *subscriber) bool { return v.fetches(&a) })
}

// subscribersOf returns the ordinary subscriptions of the session that match a topic.
func (m *Mailbox) subscribersOf(topic string) []*subscriber {
	return slices.DeleteFunc(m.b.subs.match(&session.Message{Topic: topic}), func(v *subscriber) bool { return v.s != m.bell.s })
}

// addressed returns the session's mailbox for the addresses of a bell. s.mu is held. Rest removes it.
func (s *live) addressed(b *Broker, bell string) *Mailbox {
	if i := slices.IndexFunc(s.mailboxes, func(m *Mailbox) bool { return m.addressed && m.Bell() == bell }); i >= 0 {
		return s.mailboxes[i]
	}
	m := &Mailbox{b: b, addressed: true, bell: subscriber{s, session.Subscription{Filter: bell}}}
	s.mailboxes = append(s.mailboxes, m)
	return m
}

// expectAddressed prepares the first look for a new ordinary subscription. s.mu is held.
func (s *live) expectAddressed(b *Broker, filter string) {
	mailboxes := b.cfg.Mailboxes
	if mailboxes == nil {
		return
	}
	bells, gateways := mailboxes.Listeners(filter)
	for _, bell := range bells {
		s.addressed(b, bell).news.Subscribed = true
	}
	if gateway := slices.ContainsFunc(gateways, s.isGateway); gateway || len(bells) > 0 {
		b.watchBells(mailboxes, gateway)
	}
}

// ringAddresses wakes the sessions that fetch from the addresses of a bell. Any other topic has no effect.
func (b *Broker) ringAddresses(bell string) {
	mailboxes := b.cfg.Mailboxes
	if mailboxes == nil {
		return
	}
	var rung []*live
	for _, a := range mailboxes.Addresses(bell) {
		for _, v := range b.subs.match(&session.Message{Topic: a.Topic}) {
			if !slices.Contains(rung, v.s) && v.fetches(&a) {
				rung = append(rung, v.s)
			}
		}
	}
	for _, s := range rung {
		s.mu.Lock()
		if !s.gone {
			m := s.addressed(b, bell)
			m.news.Rung = true
			m.stir()
		}
		s.mu.Unlock()
	}
}

// AddressesChanged lets existing subscriptions fetch from new addresses. It does not block.
func (b *Broker) AddressesChanged() {
	if mailboxes := b.cfg.Mailboxes; mailboxes != nil && b.subs.n.Load() > 0 {
		b.watchBells(mailboxes, true)
	}
}

// bellWatch is the subscription of a node to all bells.
type bellWatch struct {
	mu        sync.Mutex
	begun     bool
	announced func(context.Context) error
	wanted    bool // a further search for waiting messages
	searching bool
}

// searchPause spaces the searches of all shards, however often gateways subscribe.
const searchPause = time.Second

// watchBells subscribes to all bells once. It then searches for the messages that already wait, as it does whenever search is set.
func (b *Broker) watchBells(mailboxes Mailboxes, search bool) {
	w := &b.bellWatch
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.begun {
		w.begun = true
		w.announced = b.cluster.Subscribe(mailboxes.Bells())
		search = true
	}
	w.wanted = w.wanted || search
	if !w.wanted || w.searching || !b.track() {
		return
	}
	w.searching = true
	go func() {
		defer b.running.Done()
		b.searchWaiting(b.requests.ctx, mailboxes)
	}()
}

func (b *Broker) searchWaiting(ctx context.Context, mailboxes Mailboxes) {
	w := &b.bellWatch
	if w.announced != nil {
		limited, cancel := context.WithTimeout(ctx, announceMax)
		_ = w.announced(limited) // a missed ring is repeated
		cancel()
	}
	for failed := false; w.next(failed); {
		err := mailboxes.Waiting(ctx, b.ringAddresses)
		if failed = err != nil; failed {
			b.log.Debug("cannot list waiting commands", "err", err)
		}
		if !retry.Wait(ctx, searchPause) {
			return
		}
	}
}

// next reports whether another search is due. If not, the searching goroutine must end.
func (w *bellWatch) next(failed bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.searching = w.wanted || failed
	w.wanted = false
	return w.searching
}
