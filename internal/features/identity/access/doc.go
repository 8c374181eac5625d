// Package access limits the role of unauthenticated HTTP requests across the cluster.
//
// A node grants only what both its configuration and the cluster's [Limit] allow. The limit is one document of the settings.
// An administrator declares it, or else the meta leader derives it from the configurations of all nodes. A derived limit widens
// only if all nodes name the same role, and never to admin, because that is the default of a node on loopback.
// A node whose configuration names no role grants a declared limit in full.
//
// A starting node may not have the document yet, so a [Keeper] also uses a copy in the data directory, and asks the peers that it
// can reach. While there is no document, a new node keeps the widest role that its peers grant.
// A node that was cut off from all peers while the limit changed uses the previous one until it reconnects.
package access
