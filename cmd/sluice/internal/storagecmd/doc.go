// Package storagecmd implements the commands for storage and backups: backup, archive, database and
// wal.
package storagecmd
