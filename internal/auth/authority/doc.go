// Package authority issues the certificates of a cluster: those of its nodes, and those of its devices.
//
// There are two authorities, so that no device can pass for a node. One signs nodes, which show the same certificate
// to devices, to people and to each other; its own is the ca.pem that all of them trust. The other signs devices.
//
// Both are one document of the cluster's settings, the [Kind] "authority". The certificates in it can be read by
// everybody, the keys are sealed with one that is derived from cluster.secret. So every node can issue by itself, and
// what is written to disks is of no use without the secret.
//
// An [Authority] does not change, and all methods may be called from any goroutine. A [Keeper] has the one of now:
//
//	request, err := authority.ParseRequest(text)   // a CSR
//	a, err := keeper.Authority()                   // ErrNone says how to make one
//	chain, err := a.Device(request.PublicKey, "lamp-1", 365*24*time.Hour)
package authority
