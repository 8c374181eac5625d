// Package trust has the authorities of customers, whose certificates say which device somebody is. Operators register
// them with a rule, such as lamp-{serialNumber}, which makes a device id of what a certificate says.
//
// An authority is a document among the settings of the cluster, so every node knows all of them and nobody needs a file or
// a restart. [Anchors] are those in force on a node. What they say is for the first connection of a device: it gets an
// account then (package shard/device/credentials), and from that day on its fingerprint is what counts, whatever becomes
// of the authority. A revocation list counts for good: it is asked at every connection.
//
// The package has no goroutine. All methods may be called from any one.
//
//	a := &trust.Anchors{}
//	err := a.Use(texts)
//	claim, err := a.Identify(state.PeerCertificates, time.Now())
package trust
