package relay

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/shard/device/session"
)

// requestsMax limits the concurrent subscription requests.
const requestsMax = 32

// Broker is the local broker. Its methods do not block.
type Broker interface {
	// Publish gives a message to all of its subscribers.
	Publish(m *edge.Packet)
	// Command gives a message to one connected subscriber, and calls done once with the outcome.
	Command(m *edge.Packet, done func(delivered bool))
}

// Relay is an edge.Service.
type Relay struct {
	logger *slog.Logger
	broker Broker
	wake   chan struct{}

	mu       sync.Mutex
	filters  map[string]*subscription
	updated  chan struct{} // closed and replaced when subscriptions have taken effect
	window   *window       // of the current or next connection
	nextJobs map[string]*nextJob
}

// subscription is the state of one upstream filter.
type subscription struct {
	filter, device string
	command        bool

	clients int
	active  bool // the cluster has it
	renew   bool // a SUBSCRIBE is due
	reset   bool // an UNSUBSCRIBE is due first
	sending bool // the SUBSCRIBE is in flight
	refused bool
	resumed bool // it was active on an earlier connection, and may have missed messages
}

// New returns a Relay without subscriptions.
func New(logger *slog.Logger, broker Broker) *Relay {
	return &Relay{logger: logger, broker: broker, wake: make(chan struct{}, 1), filters: map[string]*subscription{},
		updated: make(chan struct{}), window: &window{}, nextJobs: map[string]*nextJob{}}
}

// Add counts a local subscriber of a filter from Upstream. It subscribes again even if the cluster has the filter, because
// the cluster responds with the current deltas.
func (r *Relay) Add(filter string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.filters[filter]
	if s == nil {
		s = &subscription{filter: filter, device: Device(filter), command: IsCommand(filter)}
		r.filters[filter] = s
		r.watchJobs(s, 1)
	}
	s.clients++
	s.renew = true
	r.notify()
}

// Remove undoes one Add.
func (r *Relay) Remove(filter string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.filters[filter]
	s.clients--
	r.prune(s)
	r.notify()
}

// CommandSubscribers counts the subscriptions to the commands of a device.
func (r *Relay) CommandSubscribers(device string) (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.filters {
		if s.command && s.device == device {
			n += s.clients
		}
	}
	return n
}

func (r *Relay) prune(s *subscription) {
	if s.clients == 0 && !s.active && !s.sending {
		delete(r.filters, s.filter)
		r.watchJobs(s, -1)
	}
}

func (r *Relay) notify() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// Ready waits until the cluster has the subscriptions that may receive the response to a publish on topic.
func (r *Relay) Ready(ctx context.Context, topic string) error {
	if !session.Matches(thingTopics, topic) {
		return nil
	}
	for device := Device(topic); ; {
		r.mu.Lock()
		waiting, updated := false, r.updated
		for _, s := range r.filters {
			waiting = waiting || !s.active && !s.command && (s.renew || s.sending) && (s.device == device || s.device == "+")
		}
		r.mu.Unlock()
		if !waiting {
			return nil
		}
		select {
		case <-updated:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Serve implements edge.Service.
func (r *Relay) Serve(ctx context.Context, link edge.Link) error {
	defer r.disconnected()
	for {
		if err := r.update(ctx, link); err != nil {
			return err
		}
		select {
		case <-r.wake:
		case <-ctx.Done():
			return nil
		}
	}
}

func (r *Relay) disconnected() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.window = &window{}
	for _, s := range r.filters {
		s.resumed = s.resumed || s.active
		s.active, s.sending, s.reset, s.renew = false, false, false, true
		r.prune(s)
	}
}

// update brings the cluster's subscriptions up to date. Commands come last, which gives the queued reports a head start
// on their redelivery.
func (r *Relay) update(ctx context.Context, link edge.Link) error {
	r.mu.Lock()
	exhausted := r.window.exhausted()
	obsolete, others, commands := r.plan()
	r.mu.Unlock()
	if exhausted {
		return errWindow
	}
	if err := each(obsolete, func(s *subscription) error { return ignoreRefusal(link.Unsubscribe(ctx, s.filter)) }); err != nil {
		return err
	}
	for _, list := range [][]*subscription{others, commands} {
		if err := each(list, func(s *subscription) error { return r.subscribe(ctx, link, s) }); err != nil {
			return err
		}
		r.mu.Lock()
		close(r.updated)
		r.updated = make(chan struct{})
		r.mu.Unlock()
	}
	return nil
}

func (r *Relay) plan() (obsolete, others, commands []*subscription) {
	for _, s := range r.filters {
		if s.active && (s.clients == 0 || s.reset) {
			s.active, obsolete = false, append(obsolete, s)
		}
		if s.sending = s.clients > 0 && (s.renew || s.reset); s.sending && s.command {
			commands = append(commands, s)
		} else if s.sending {
			others = append(others, s)
		}
		s.renew, s.reset = false, false
		r.prune(s)
	}
	return obsolete, others, commands
}

func (r *Relay) subscribe(ctx context.Context, link edge.Link, s *subscription) error {
	err := link.Subscribe(ctx, s.filter)
	if ignoreRefusal(err) != nil {
		return fmt.Errorf("subscribe to %s: %w", s.filter, err)
	}
	r.mu.Lock()
	known, resumed := s.refused, s.resumed
	s.active, s.refused, s.sending, s.resumed = s.active || err == nil, err != nil, false, false
	r.mu.Unlock()
	if err != nil && !known {
		r.logger.Warn("cannot relay a subscription", "filter", s.filter, "err", err)
	}
	if err == nil && resumed && s.announcesJobs() {
		return ignoreRefusal(link.Publish(ctx, nextJobRequest(s.device)))
	}
	return nil
}

func each(list []*subscription, call func(*subscription) error) error {
	var group errgroup.Group
	group.SetLimit(requestsMax)
	for _, s := range list {
		group.Go(func() error { return call(s) })
	}
	return group.Wait()
}

func ignoreRefusal(err error) error {
	if errors.Is(err, edge.ErrRefused) {
		return nil
	}
	return err
}

// Problems names a subscription that the cluster has refused.
func (r *Relay) Problems() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var refused []string
	for _, s := range r.filters {
		if s.refused {
			refused = append(refused, s.filter)
		}
	}
	if refused == nil {
		return nil
	}
	return []string{fmt.Sprintf("the cluster refused a local client's subscription to %.160q: see the agent's log", slices.Min(refused))}
}
