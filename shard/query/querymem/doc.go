// Package querymem bounds the memory of concurrent queries.
//
// A query reports its estimated memory to an [Allowance] before it allocates. It fails above the limit of its [Pool], which is
// at most a quarter of the process's memory limit. Only one query of a pool is large at a time. Others wait while they are
// still small, so waiting cannot deadlock, and all queries together stay below 1.5 times the limit.
//
// The package starts no goroutines, and is safe for concurrent use.
package querymem
