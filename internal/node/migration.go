package node

import (
	"cmp"
	"time"

	"github.com/sluice-iot/sluice/internal/control/agreement"
	"github.com/sluice-iot/sluice/internal/features/migration"
	"github.com/sluice-iot/sluice/shard"
)

// openMigration runs before the shards are opened, whose flushes it can hold.
func (n *node) openMigration() {
	deps := migration.Deps{
		Meta: n.meta, Nodes: n.nodes, InterruptRetention: n.interruptRetention, Isolated: n.isolated,
		Replicas: func() []shard.Source { return n.host.Sources() },
		Deciding: func() bool { return n.host.Deciding() },
	}
	if n.stores.files != nil {
		deps.Files = n.stores.files
	}
	cfg := migration.Config{Self: n.identity.Peer(), Database: databaseConfig(&n.cfg), Keys: n.settingsKeys()}
	n.migration = migration.New(n.logger, cfg, deps)
}

// storeChanged returns the error that restarts the node with the cluster's store. The next run uses the URL that a migration
// was given, unless the configuration has one.
func (n *node) storeChanged() error {
	if n.cfg.Store.Database == "" {
		if url, err := n.migration.URL(); err != nil {
			n.logger.Error("cannot use the database of the migration: set store.database", "err", err)
		} else if url != "" {
			n.sys.store.Adopt(url)
		}
	}
	return errStoreChanged
}

// withStore adds the database that an earlier run has adopted.
func (c Config) withStore(choice *agreement.Choice) Config {
	isDefault := c.Flush.Interval == defaultFlushInterval(false) && c.Store.Database == ""
	c.Store.Database = cmp.Or(c.Store.Database, choice.Adopted())
	if isDefault {
		c.Flush.Interval = defaultFlushInterval(c.Store.Database != "")
	}
	return c
}

func defaultFlushInterval(database bool) time.Duration {
	if database {
		return time.Second
	}
	return time.Minute
}

// storeAlarm reports a configuration that names another store than the cluster's, which is expected during a migration.
func (n *node) storeAlarm() string {
	if n.migration.Active() {
		return ""
	}
	return n.sys.store.Alarm()
}
