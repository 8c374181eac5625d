// Package serverid makes the server ids of raft groups. An id says on which node a replica
// is, and which incarnation of it this is.
//
// A replica that starts over with an empty log does not know what it voted and acknowledged
// before. So to raft it is a new server: it has the same address, the peer id of its node,
// but another server id, the peer id with the number of its incarnation. The id of the first
// incarnation is the peer id alone.
//
//	serverid.Of("n1.5f3a9c1e", 1) // n1.5f3a9c1e
//	serverid.Of("n1.5f3a9c1e", 2) // n1.5f3a9c1e~2
//
// This is not the incarnation of the node, the eight digits in the peer id. A node that has
// lost its log is another peer, and its replicas begin with their first incarnation again.
//
// The functions are pure and safe for concurrent use.
package serverid
