// Package notify sends alerts to mail, Slack, Alertmanager and templated webhooks, and implements alerts.Notifications.
//
// Receivers and silences are cluster settings. The secrets of a receiver are encrypted by package secretbox. Each shard
// records which alerts each receiver has accepted (package alertlog), and a setting does the same for cluster alarms.
//
// The leader of the meta group sends everything, which lets one message cover the alerts of all shards. It polls the
// shards for changes, and runs one goroutine per receiver that repeats three steps: ask the shards what is due, send it,
// and record it in their logs. A new leader therefore continues where the last one stopped, and sends again only what
// was not yet recorded. A shard without a leader delays only its own alerts.
//
// # Invariants
//
//   - Responses and errors pass through redact before they are logged, stored or returned.
//   - Text from devices is escaped for its context: mail headers and bodies, Slack markup, and the content type of a webhook.
//
// A worker mirrors the due alerts (queue.go), holds them until their group is ready (group.go), and sends the most severe first
// (deliver.go). A status code rarely says whether the receiver or an alert has caused a failure. An alert is therefore blamed only when
// the receiver accepts another one, and the search for that evidence has a budget (breaker.go).
//
// Anomalies beyond the daily budget of a receiver stay due until its summary (budget.go).
//
// The webhook of the node configuration is one more receiver (builtin.go), and cluster alarms are one more source (clusteralarms.go).
package notify
