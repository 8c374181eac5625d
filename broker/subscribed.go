package broker

import (
	"context"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/shard/device/session"
)

// Subscription is one that a client has got just now.
type Subscription struct {
	Client auth.Client
	Filter string
	// Resumed says that it has come with a durable session. Then it is of QoS 0, for which nothing was queued.
	Resumed bool
}

// subscribed has what waits for subscriptions sent, and reports whether that has worked.
func (c *conn) subscribed(filters []string, resumed bool) bool {
	if c.b.cfg.Subscribed == nil || len(filters) == 0 {
		return true
	}
	ctx, cancel := context.WithTimeout(c.b.requests.ctx, c.b.cfg.CommitDeadline)
	defer cancel()
	for _, filter := range filters {
		if _, shared := session.SplitShared(filter); shared {
			continue
		}
		if err := c.b.cfg.Subscribed(ctx, &Subscription{Client: c.who(), Filter: filter, Resumed: resumed}); err != nil {
			c.b.log.Debug("cannot send pending messages to new subscription", "client", c.client, "filter", filter, "err", err)
			return false
		}
	}
	return true
}

// unqueued are the filters of a durable session for which nothing waits in its queue.
func unqueued(subs []session.Subscription) (filters []string) {
	for i := range subs {
		if subs[i].QoS == 0 {
			filters = append(filters, subs[i].Filter)
		}
	}
	return filters
}
