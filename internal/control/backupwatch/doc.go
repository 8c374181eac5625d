// Package backupwatch raises an alarm when backups have stopped.
//
// A client makes the backups, so it reports a complete one together with the age that the latest may reach. The report is one
// document among the cluster's settings. It names its cluster, so a restored copy expects no backup until it has had one.
package backupwatch
