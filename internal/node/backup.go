package node

import (
	"path/filepath"
	"time"

	"github.com/sluice-iot/sluice/internal/features/backup/host"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
)

// openBackups lets this node take part in backups and restores.
func (n *node) openBackups() {
	deps := host.Deps{
		Self: n.identity.Peer(), Dir: filepath.Join(n.cfg.Node.Data, "restore"), Meta: n.meta, Mux: n.mux, Nodes: n.nodes, Shards: n.host, Leader: n.router.Leader,
		Firmware: n.updates.files, FirmwareInBucket: n.updates.bucket != nil, Authority: n.authority,
		Version: n.version, Founders: n.operator().Founders, Ready: n.ready, Settings: n.settings,
		IsolatedNode: n.cfg.Cluster.Isolated, CheckSettings: n.cfg.checkRestoredLogins,
		Closed: n.operator().RequiredSettings(), Now: func() int64 { return n.sys.clock.Micros(time.Now()) },
	}
	if n.stores.files != nil {
		deps.Files = n.stores.files.Store
	}
	if n.stores.database != nil {
		deps.Database = new(databaseConfig(&n.cfg))
	}
	n.backups = host.New(n.logger, deps)
	if n.stores.database != nil {
		n.stores.database.SetAncestor(n.backups.RestoredFrom)
	}
	n.alarms.Register(singleAlarm(alarm.RestorePending, n.backups.Waits))
	n.alarms.Register(singleAlarm(alarm.RestoreIsolated, n.isolationAlarm))
	n.alarms.Register(singleAlarm(alarm.DevicesOnHold, n.holdAlarm))
}

// origin is what digests of passwords are salted with.
func (n *node) origin() string { return host.Origin(n.meta.State()) }
