// Package backup copies everything that a running cluster has into a repository, which is a bucket or a directory, and makes
// another cluster of it. It runs outside the cluster and uses its API; package host is the nodes' part.
//
// A backup is a [Manifest] that names blobs: the settings, firmware, and for each shard a snapshot, the files of the embedded
// store that the snapshot counts on, and the log behind it. The next backup shares these blobs, and adds the new entries of the
// logs as one more. A restore applies the log to the snapshot here, and gives each replica the result.
//
// # Invariants
//
//   - A blob has a random name and never changes. Every object is read back before anything names it.
//   - The manifest is written last, so a backup is there whole or not at all.
//   - No byte of an object is used before its checksum, or with a key its signature, is verified. Both cover its name.
//   - A repository has the backups of one cluster and of those that were restored from it.
//   - [Repository.Prune] may run beside a [Writer]: it removes manifests before it looks which blobs are needed, and a Writer
//     looks for the manifest that it has built on after it has written its own.
//
// Memory grows with the state of the largest shards and the number of their files, not with their rows. A restore and a
// verification keep the logs of one backup in a temporary file.
//
// FORMAT.md has the bytes, DESIGN.md the reasons.
//
//	repo := backup.Open(bucket.Dir("/mnt/backups"), "", keys)
//	made, err := backup.NewWriter(repo, backup.Options{}).Backup(ctx, client)
//	done, err := repo.Restore(ctx, made.Manifest, standby, backup.RestoreOptions{})
package backup
