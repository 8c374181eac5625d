package commands

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/broker"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// Mappings know the topics and payloads of existing firmware. It is implemented by *mapping.Mapper.
type Mappings interface {
	CommandRoutes(device string) []mapping.CommandRoute
	CommandListeners(filter string) (devices, gateways []string)
}

// NewMapped returns a service that also delivers commands as mappings say.
func NewMapped(logger *slog.Logger, reg prometheus.Registerer, shards Shards, cluster Cluster, mappings Mappings) *Service {
	s := New(logger, reg, shards, cluster)
	s.mappings = mappings
	return s
}

// Bells implements broker.Mailboxes.
func (*Service) Bells() string { return commandstate.BellPrefix + "+" }

// Addresses implements broker.Mailboxes.
func (s *Service) Addresses(bell string) (addresses []broker.Address) {
	device, ok := strings.CutPrefix(bell, commandstate.BellPrefix)
	if !ok || s.mappings == nil {
		return nil
	}
	for _, r := range s.mappings.CommandRoutes(device) {
		if a := addressOf(&r); !slices.Contains(addresses, a) {
			addresses = append(addresses, a)
		}
	}
	return addresses
}

func addressOf(r *mapping.CommandRoute) broker.Address {
	return broker.Address{Topic: r.Topic, OwnerLevels: r.DeviceLevels, Gateway: r.Gateway}
}

// Listeners implements broker.Mailboxes.
func (s *Service) Listeners(filter string) (bells, gateways []string) {
	if s.mappings == nil {
		return nil, nil
	}
	devices, gateways := s.mappings.CommandListeners(filter)
	for _, device := range devices {
		bells = append(bells, commandstate.BellPrefix+device)
	}
	return bells, gateways
}

// waitingPage bounds the commands that one shard returns at a time.
const waitingPage = 1000

// Waiting implements broker.Mailboxes.
func (s *Service) Waiting(ctx context.Context, ring func(bell string)) error {
	if s.mappings == nil {
		return nil
	}
	q := commandstate.Selection{Statuses: 1 << commandstate.Waiting, Limit: waitingPage}
	for {
		list, err := s.List(ctx, q)
		for _, c := range list {
			if c.Device != q.AfterDevice {
				ring(commandstate.BellPrefix + c.Device)
			}
			q.AfterDevice = c.Device
			q.AfterSeq = c.Seq
		}
		if err != nil || len(list) < waitingPage {
			return err
		}
	}
}

func (s *Service) fetchMapped(ctx context.Context, box *broker.Mailbox) {
	device := strings.TrimPrefix(box.Bell(), commandstate.BellPrefix)
	f := s.newFetcher(box, device, newHolder())
	f.mapped = &mappedDelivery{topics: map[uint64]string{}, current: func() []mapping.CommandRoute {
		return slices.DeleteFunc(s.mappings.CommandRoutes(device), func(r mapping.CommandRoute) bool { return !box.Fetches(addressOf(&r)) })
	}}
	f.run(ctx)
}

// mappedDelivery is the part of a fetcher for firmware with its own topics.
type mappedDelivery struct {
	current func() []mapping.CommandRoute // that the connection may use
	routes  []mapping.CommandRoute        // of the next take
	topics  map[uint64]string             // of the commands without a receipt, by number
}

// filters updates the routes, and returns the filters of a take for them.
func (d *mappedDelivery) filters() []string {
	if d.routes = d.current(); len(d.routes) == 0 {
		return nil
	}
	names := make([]string, len(d.routes))
	for i := range d.routes {
		names[i] = d.routes[i].Name
	}
	return []string{commandstate.NamesFilter(names)}
}

// message returns a command that the latest filters have selected, as its firmware expects it.
func (d *mappedDelivery) message(c *commandstate.Command) (*session.Message, error) {
	i := slices.IndexFunc(d.routes, func(r mapping.CommandRoute) bool { return r.Name == c.Name })
	if i < 0 {
		return nil, fmt.Errorf("no mapping has the command %s", c.Name)
	}
	route := &d.routes[i]
	payload, err := route.Payload(c.Payload)
	if err != nil {
		return nil, fmt.Errorf("not sent on %.200s: %.500s", route.Topic, err.Error())
	}
	d.topics[c.Seq] = route.Topic
	return &session.Message{Topic: route.Topic, Payload: payload, QoS: 1}, nil
}

// settled makes a delivery final, because no report will follow.
func (d *mappedDelivery) settled(x commandstate.Settled) commandstate.Settled {
	topic := d.topics[x.Seq]
	delete(d.topics, x.Seq)
	switch x.Fate {
	case commandstate.Acknowledged:
		x.Fate = commandstate.MappedAcknowledged
		x.Reason = fmt.Sprintf("the client acknowledged it on %.200s, and reports no result", topic)
	case commandstate.Written:
		x.Fate = commandstate.MappedWritten
		x.Reason = fmt.Sprintf("it was written on %.200s with QoS 0, which the client does not acknowledge", topic)
	}
	return x
}
