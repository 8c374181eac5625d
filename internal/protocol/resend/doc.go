// Package resend distinguishes an MQTT resend from a new message with the same packet ID, topic and payload.
//
// The DUP flag says that a client has tried to send a message before, but not that the attempt arrived. A [Window] therefore
// treats a resend as a repeat only while the client may still be waiting for the acknowledgement of the stored message.
// A client resends all unacknowledged messages, in order, when it reconnects. So any of these events ends that time:
//
//   - The client uses the packet ID for another message.
//   - The client sends DISCONNECT after the broker has acknowledged everything, which the broker reports as a [Disconnect].
//   - A later connection delivers a new message, and ends without a resend of the stored one.
//   - A resend with an earlier packet ID turns out to be new, so the messages behind it were lost too.
//   - The connection of the stored message continues for long enough. A shard sees only a part of a connection, so the
//     broker's [Tracker] adds this evidence to each publish.
//
// A client that breaks these assumptions gets a second row instead of losing one. docs/guides/delivery.md lists the cases
// that remain ambiguous.
//
// A Window is deterministic and bounded. Neither type is safe for concurrent use.
package resend
