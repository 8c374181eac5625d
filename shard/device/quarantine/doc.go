// Package quarantine keeps acknowledged messages that could not be stored, until an operator replays or drops them:
// 10,000 per shard, 16 MiB in all, for seven days. When it is full, the largest sender loses its oldest messages.
package quarantine
