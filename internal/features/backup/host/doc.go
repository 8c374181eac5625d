// Package host is a node's part of backups and restores. Any node answers the API for the whole cluster: it reads a shard
// from its leader, and passes what is restored on to all replicas.
//
// It owns no goroutine and no timer, and knows no bucket. On disk it owns one note for each shard that is being restored.
//
// # Invariants
//
//   - A backup changes nothing in the cluster.
//   - The entry that creates a restored cluster says that it is not complete. Until another one says that it is, no node opens
//     a replica, serves a device or starts a move: [Service.Wait].
//   - That entry is written when every replica has read its snapshot back with the right digest, and has all files.
//   - Every step of a restore can be repeated. What an earlier attempt has brought of another backup is removed first.
//
// All methods may be called from any goroutine. Errors are those of package api/v1.
//
//	s := host.New(logger, deps)
//	err = s.Wait(ctx) // after the node has joined, before its replicas are opened
package host
