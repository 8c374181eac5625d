package node

import (
	"context"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/broker/pubsub"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/features/sites"
	"github.com/sluice-iot/sluice/internal/features/sites/desired"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/manifest"
	"github.com/sluice-iot/sluice/shard/device/session"
)

const codePayloadInvalid = 0x99 // MQTT 5 reason code

// manageSites delivers settings to the edge agents that connect to this node.
func (n *node) manageSites() {
	n.desired = desired.New(n.logger, desired.Deps{
		Shadows: n.shadows, Analytics: n.siteAnalytics,
		Withheld: func() bool { return n.withheldBefore() != 0 },
		Sync: func(ctx context.Context) error {
			defer n.settings.Follow()
			return n.meta.Sync(ctx)
		},
		Mappings: func() map[string]string { return n.meta.State().Settings[meta.Mappings].Texts },
		Subscribe: func(ctx context.Context, filter string) func() {
			_ = n.pubsub.Subscribe(filter)(ctx) // the service also rereads the shadow periodically
			return func() { n.pubsub.Unsubscribe(filter) }
		},
	})
	n.sites.OnConnect(func(ctx context.Context, c *sites.Conn) { n.desired.Run(ctx, c) })
	for topic, handle := range map[string]func(desired.Conn, []byte) error{manifest.TopicFetch: n.desired.Fetch, manifest.TopicReport: n.desired.Report} {
		n.sites.Handle(topic, func(_ context.Context, c *sites.Conn, r *broker.Request) error {
			if err := handle(c, r.Payload); err != nil {
				return &broker.Refusal{Code: codePayloadInvalid, Reason: err.Error()}
			}
			return nil
		})
	}
}

// shadowWatcher shows the messages for this node's broker to the manager of its sites.
type shadowWatcher struct {
	pubsub.Local
	sites *desired.Service
}

func (w shadowWatcher) Deliver(m *session.Message, groups []string) {
	w.sites.Notify(m.Topic)
	w.Local.Deliver(m, groups)
}
