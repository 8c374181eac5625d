// Package webhook tells another system of anomalies: one HTTP POST per event,
// signed, repeated until it is taken, and written to a file of dead letters when
// it is not.
//
// A Sender owns the file of dead letters, and has no queue. Events wait in their shards, and package
// internal/features/alerts/notify calls [Sender.Post] for each attempt.
//
// A receiver gets POST with the JSON of Event and
//
//	X-Sluice-Event      id of the anomaly, what happened, number of the change: a repeat has the same
//	X-Sluice-Timestamp  seconds of the epoch at the attempt
//	X-Sluice-Signature  "sha256=" and the hex HMAC-SHA256 of timestamp, ".", body; absent without a secret
//
// and answers any 2xx. 408, 425, 429, 5xx and no answer are tried again for a day,
// with pauses that grow to a minute, or after what Retry-After says; other answers are
// final. Delivery is at least once.
//
//	s, err := webhook.New(logger, reg, webhook.Config{URL: url, Secret: secret, DeadLetters: path})
//	result := s.Post(ctx, webhook.Event{Kind: "opened", ID: a.ID, ...}, 1)
package webhook
