// Package window sorts the rows that a shard holds back from its database, so that each series can be written as one batch.
//
// The replicated log is the only durable copy of these rows. A Buffer is the leader's index of them: consecutive ranges of the
// log become Runs, each sorted by device, in an unlinked and encrypted file. Queries read the pages of their devices, and a Flush
// merges all runs. Memory holds about 100 bytes per page, and one page per run during a merge.
//
// Nothing is synced, and the format is private to the process. A new leader builds its buffer again from the log.
package window
