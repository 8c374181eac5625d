// Package alertquery encodes, selects and orders alerts. A shard's list and both stores answer the same [Query], and a [Page]
// merges their results.
//
// The list has every alert that is open or not yet stored, so stores contribute only closed alerts. Callers read the list
// first: an alert that leaves it in the meantime is then found in the store.
package alertquery
