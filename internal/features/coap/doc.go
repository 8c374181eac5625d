// Package coap serves devices over CoAP (RFC 7252), with block-wise transfers (RFC 7959), DTLS 1.2 and connection IDs
// (RFC 9146). It translates requests into publishes of the MQTT broker, whose logins, policies and limits apply.
//
// Invariants:
//
//   - a confirmable request is acknowledged only together with its response, so the client retransmits until the
//     outcome is known, and the shard recognizes a retransmission on any node;
//   - an address that no DTLS handshake has verified receives at most three times the bytes of its request;
//   - requests, cached responses, logins, partial transfers, handshakes and sessions each have a fixed limit.
//
// go-coap encodes messages, and pion/dtls runs handshakes and protects records. Their listeners are not used: both keep
// goroutines for every peer, and pion's ignores a device that restarts with the same address and port.
//
// The package stays on version 3 of pion/dtls. In 4.0.5, a connection that follows new addresses reads ahead, so a reply can go
// to the previous address, and the synchronous DetachedConn cannot be saved while its device sleeps.
package coap
