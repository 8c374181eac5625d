// Package credentials has what the devices of a shard log in with: the fingerprints of their certificates, their
// tokens, their passwords. A device with an account is protected: nobody takes its client id without one of its
// credentials, and nobody at all while it is disabled, or after it was deleted.
//
// A secret is never here. A [Digest] is the SHA-256 of a certificate or of a random token, and a slow hash of a
// password. The node that a client is connected to makes it, without asking anybody first, so that a slow hash does not
// hold up a shard. Only a hash that was imported from another broker is read from the account first. The [Proof] travels with the CONNECT to the shard of the session, which is that of the device.
//
// A client id may be another than the device's. Then the client names the device, or the shard that belongs to a digest
// knows it: a second table here has the devices of digests. It is a hint, which may be stale. What an account says
// counts.
//
// # Promises
//
//   - A change that comes twice has the effect of one.
//   - Accounts are no devices of the registry: one with a certificate takes less than 200 bytes, its place in the second
//     table included. A device that has sent something takes kilobytes.
//   - An account stays when its device is deleted, without credentials, so that nobody else gets the id.
//
// The bytes are described in FORMAT.md.
//
//	request := credentials.Request([]credentials.Change{{Do: credentials.Add, Device: "lamp-1", Credential: c}})
//	outcomes, err := credentials.ReadOutcomes(response)
package credentials
