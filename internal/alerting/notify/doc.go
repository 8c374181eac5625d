// Package notify sends alerts to mail, Slack, Alertmanager and templated webhooks, and implements api.Notifications.
//
// Receivers and silences are cluster settings. The secrets of a receiver are encrypted by package secretbox. Each shard
// records which alerts each receiver has accepted (package alertlog), so this package has no durable state.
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
// The webhook of the node configuration is separate; see package alerts.
package notify
