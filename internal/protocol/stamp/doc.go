// Package stamp completes parsed messages for a log, on nodes and edge agents alike. It dates the messages that have no
// usable time, and derives the keys that identify their retransmissions.
package stamp
