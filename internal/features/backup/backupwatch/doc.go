// Package backupwatch raises an alarm when backups have stopped.
//
// A client makes the backups, so it reports a complete one together with the age that the latest may reach. The report is one
// document among the cluster's settings. A cluster with network listeners writes the first one itself, which expects a backup
// within a day. The document names its cluster, so that day begins anew in a restored copy.
package backupwatch
