package sites

import (
	"context"
	"encoding/json"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	contactInterval = 10 * time.Second
	// contactsMax keeps a request below 1 MiB. The remaining devices follow in the next round.
	contactsMax = 4000
)

// contacts tells the shards which of their silent devices are behind connected gateways. See rules.Contact.
type contacts struct {
	sent time.Time
	// owners has the sites of the waiting devices, because an outage can keep many waiting for days.
	owners    map[string][]string
	directory *directory // from which owners was computed
}

func (c *contacts) send(ctx context.Context, s *Service, watchers map[string]*watcher) {
	if time.Since(c.sent) < contactInterval {
		return
	}
	c.sent = time.Now()
	if s.deps.WatchesInputs == nil || !s.deps.WatchesInputs() {
		return
	}
	waiting := make([][]string, s.deps.ShardCount())
	s.eachShard(ctx, len(waiting), func(ctx context.Context, id telemetry.ShardID) error {
		answer, err := s.deps.Shards.Query(ctx, id, rules.NoDataKind, nil)
		if err != nil {
			return err
		}
		return json.Unmarshal(answer, &waiting[id])
	})
	c.findOwners(s.all.Load(), waiting)
	s.eachShard(ctx, len(waiting), func(ctx context.Context, id telemetry.ShardID) (err error) {
		if list := c.of(waiting[id], watchers); len(list) > 0 {
			_, err = s.deps.Call(ctx, id, rules.ContactRequest(list))
		}
		return err
	})
}

func (s *Service) eachShard(ctx context.Context, count int, do func(context.Context, telemetry.ShardID) error) {
	ctx, cancel := context.WithTimeout(ctx, watchTimeout)
	defer cancel()
	var g errgroup.Group
	for id := range count {
		g.Go(func() error { return do(ctx, telemetry.ShardID(id)) })
	}
	if err := g.Wait(); err != nil {
		s.logger.Debug("cannot tell a shard of connected gateways", "err", err) // unavailable shards have their own alarm
	}
}

func (c *contacts) findOwners(all *directory, waiting [][]string) {
	owners := map[string][]string{}
	for _, devices := range waiting {
		for _, id := range devices {
			if sites, known := c.owners[id]; known && c.directory == all {
				owners[id] = sites
				continue
			}
			for site := range *all {
				if all.owns(site, id) {
					owners[id] = append(owners[id], site)
				}
			}
		}
	}
	c.owners = owners
	c.directory = all
}

// of returns the contacts of the devices whose silence no gateway explains. That includes those whose gateway was deleted.
func (c *contacts) of(devices []string, watchers map[string]*watcher) (list []rules.Contact) {
	for _, id := range devices {
		contact := rules.Contact{Device: id, To: clock.Micros(c.sent)}
		for _, site := range c.owners[id] {
			switch w := watchers[site]; {
			case w == nil || w.refreshed.IsZero():
				contact.To = 0
			case w.connected != 0:
				contact.From = max(contact.From, w.connected)
				contact.To = min(contact.To, w.last.Heard)
			case w.record.Heard > 0: // a gateway that has never connected raises no alert, and so explains nothing
				contact.To = 0
			}
		}
		if contact.To > contact.From && len(list) < contactsMax {
			list = append(list, contact)
		}
	}
	return list
}
