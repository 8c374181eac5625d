package sites

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/telemetry"
)

// Policy are the rights that the cluster's policies give a client. It is implemented by *policy.Rights.
type Policy interface {
	broker.Rights
	// Denies reports whether a deny rule applies.
	Denies(action auth.Action, name string) bool
}

// Conn is one connection of a site. It implements broker.Rights and broker.Uplink.
type Conn struct {
	service *Service
	policy  Policy
	site    string
	created int64

	heard   atomic.Int64 // microseconds
	backlog atomic.Uint64
	version atomic.Uint64 // of the record that the latest status wrote
	missed  atomic.Bool   // the broker has refused a frame
	batches *semaphore.Weighted

	alerts      *semaphore.Weighted
	alertFailed atomic.Bool

	// Owned by the handlers.
	latestAlerts [alertLanes]chan struct{} // each is closed when its alert is stored
	receiver     edgeproto.Receiver
	broken       error  // the receiver has missed a frame
	compared     []byte // the positions of the shards at the latest receipt

	// Written under service.mu.
	first  *broker.Request
	cancel context.CancelFunc
	closed bool
}

// Rights limits a site to its devices. It returns p for other clients.
func (s *Service) Rights(who *auth.Client, p Policy) broker.Rights {
	site, ok := s.Lookup(who.Device)
	if !ok {
		return p
	}
	return &Conn{
		service: s, policy: p, site: who.Device, created: site.Created,
		batches: semaphore.NewWeighted(connBatchesMax), alerts: semaphore.NewWeighted(connAlertsMax),
	}
}

// Site returns the ID of the site.
func (c *Conn) Site() string { return c.site }

// Devices returns the current patterns of the site.
func (c *Conn) Devices() edgeproto.Devices { return (*c.service.all.Load())[c.site].Devices }

// Send sends the agent a message with QoS 0, without a subscription. It is for OnConnect functions.
func (c *Conn) Send(topic string, payload []byte) { c.first.Send(topic, payload) }

// Heard implements broker.Uplink.
func (c *Conn) Heard() { c.heard.Store(clock.Micros(time.Now())) }

// Refused implements broker.Uplink. After a missing frame, later ones would decode to wrong values.
func (c *Conn) Refused(topic string) {
	if topic == edgeproto.TopicBatch {
		c.missed.Store(true)
	}
}

// devicePrefixes begin the topics whose next level is a device.
var devicePrefixes = []string{"devices/", "gateways/", "$aws/things/", "$aws/commands/things/", "$aws/commands/clients/"}

// Allow implements broker.Rights. Policies decide alone only about topics that name no device.
func (c *Conn) Allow(action auth.Action, name string) bool {
	switch {
	case action == auth.Connect:
		return name == c.site && !c.policy.Denies(action, name)
	case strings.HasPrefix(name, edgeproto.TopicPrefix), strings.HasPrefix(name, "$aws/certificates/create-from-csr/"):
		return !c.policy.Denies(action, name)
	}
	for _, prefix := range devicePrefixes {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			id, rest, _ := strings.Cut(rest, "/")
			if id == c.site && strings.HasPrefix(rest, "shadow/name/"+recordShadow+"/") {
				return false
			}
			wildcard := action == auth.Subscribe && (id == "+" || id == "#") // Receive is checked for each message
			return (wildcard || c.service.all.Load().owns(c.site, id)) && !c.policy.Denies(action, name)
		}
	}
	return c.policy.Allow(action, name)
}

// Writes implements broker.Rights.
func (c *Conn) Writes(id string) bool {
	return telemetry.ValidDeviceID(id) && c.Allow(auth.Publish, telemetryTopic(id))
}

func telemetryTopic(id string) string { return "devices/" + id + "/telemetry" }

// Confirm implements broker.Rights.
func (c *Conn) Confirm() { c.policy.Confirm() }

// start marks the site as online, unless an earlier status has.
func (c *Conn) start(ctx context.Context, r *broker.Request) {
	s := c.service
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.first != nil || c.closed || s.stopped {
		return
	}
	ctx, c.cancel = context.WithCancel(fence.Detach(ctx))
	c.first, s.conns[c] = r, struct{}{}
	for _, f := range s.onConnect {
		s.hooks.Go(func() { f(ctx, c) })
	}
}

// Close implements broker.Rights.
func (c *Conn) Close() {
	c.policy.Close()
	s := c.service
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.closed = true; c.first != nil {
		c.cancel()
		delete(s.conns, c)
		s.ended[c.site] = s.ended[c.site].latest(c.presence(""))
	}
}
