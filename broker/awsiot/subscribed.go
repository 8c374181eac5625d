package awsiot

import (
	"context"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/broker"
)

// Subscription is one that a client has got just now, with a filter that can match the topics of a pattern.
type Subscription struct {
	*broker.Subscription
	pattern pattern
}

// Value is a level of the filter, by its name in the pattern; "" where the filter has a wildcard.
func (s *Subscription) Value(name string) string {
	if v := s.pattern.value(s.Filter, name); v != "+" && v != "#" {
		return v
	}
	return ""
}

type hook struct {
	pattern
	first string // the first name in it
	call  func(context.Context, *Subscription) error
}

// OnSubscribe registers who sends what has waited for a subscriber of the topics of a pattern, which need not begin with $.
// It is not called for a filter that has a wildcard for the first name: nothing is sent of a whole fleet. The client's next
// packet waits for it. After an error its connection ends, so that it subscribes again.
func (s *Service) OnSubscribe(topics string, call func(context.Context, *Subscription) error) {
	h := hook{pattern: parse(topics), call: call}
	if at := slices.IndexFunc(h.pattern, named); at >= 0 {
		h.first = strings.Trim(h.pattern[at], "{}")
	}
	s.hooks = append(s.hooks, h)
}

// Subscribed is broker.Config.Subscribed.
func (s *Service) Subscribed(ctx context.Context, got *broker.Subscription) error {
	reserved := strings.HasPrefix(got.Filter, "$")
	for i := range s.hooks {
		h := &s.hooks[i]
		if reserved != strings.HasPrefix(h.pattern[0], "$") || !h.meets(got.Filter, "") {
			continue
		}
		if sub := (&Subscription{got, h.pattern}); h.first == "" || sub.Value(h.first) != "" {
			if err := h.call(ctx, sub); err != nil {
				return err
			}
		}
	}
	return nil
}
