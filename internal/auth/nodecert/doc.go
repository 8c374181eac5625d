// Package nodecert has what a node needs to be one of its cluster: a certificate, the secret, and some of the others'
// addresses. They are files of a directory, see [Dir], which is made in one of three ways:
//
//   - sluice cert init makes one for each node, before there is a cluster
//   - a new node asks for them with a one-time [Token], see [Join]
//   - a node of a cluster that gets an authority later makes the certificate itself
//
// A [Renewer] keeps the certificate valid. It issues the next one itself, with the authority that every node has, and
// keeps a copy of that in the directory: nodes that were off until their certificates had expired renew them before
// they need each other.
//
// # Joining
//
// A token has addresses of the cluster, the fingerprint of its authority and a secret, of which the cluster keeps the
// hash. The new node connects to the port between nodes, says that it is no node yet, and goes on with TLS: whoever
// answers must have a certificate of that authority. Then one request and one answer follow, in JSON. The cluster notes
// which key a token was used with before it answers, so the same machine may ask again and no other one can.
//
// A node whose authority has been succeeded, by a restore or a replacement, asks on the same port for the present one, see
// [FetchSuccessor]. That works while the cluster still trusts the former authority.
//
// All files are replaced as a whole, those with secrets with mode 0600. The package owns no goroutine but those of
// [Renewer.Run].
package nodecert
