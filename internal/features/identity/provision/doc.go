// Package provision brings devices in: who has a claim gets a certificate, and with it a device of the cluster, as a
// template says.
//
//   - A [Template] makes a device of the parameters that somebody gives: its id, attributes, groups and configuration. The
//     language is that of AWS IoT Core.
//   - A [Claim] is a certificate or a code that many devices share. It opens nothing but one template.
//   - The [Service] issues certificates, and registers them. A device renews its own there as well.
//
// Templates and claims are settings of the cluster, so that every node has them in memory.
//
// # Nothing to clean up
//
// A certificate that was issued and not registered is written down nowhere. It is in no account, so nobody logs in with
// it. Who asked for it has a token that says whose it is, under a key that all nodes have (token.go). Registering changes
// the account of the device, then its attributes, and the same request again has the same answer, whatever was cut off
// before.
//
// # Whose device it is
//
// Everybody with a claim could name the device of somebody else. So a claim brings in devices that nobody has logged in
// as yet, unless the operator allows more, or the hook of the template decides.
//
// All methods may be called from any goroutine, except for those that put settings in force: from one at a time.
package provision
