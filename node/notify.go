package node

import (
	"time"

	"github.com/sluice-iot/sluice/internal/alerting/notify"
	"github.com/sluice-iot/sluice/internal/lib/secretbox"
)

// settingsKeys encrypts the secrets in settings.
func (n *node) settingsKeys() secretbox.Keyring {
	return secretbox.Keyring{n.cfg.Cluster.Secret, n.cfg.Cluster.OtherSecret}
}

func (n *node) openNotifications() {
	n.notifier = notify.New(n.logger, n.registry, notify.Deps{
		Node: n.identity.Node(), Nodes: n.nodes, Meta: n.meta, Settings: n.settings, Shards: n.router, Keys: n.settingsKeys(),
		Now: func() time.Time { return n.sys.clock.Wall(time.Now()).UTC() },
	})
	n.alarms.Add(n.notifier.Alarms)
}
