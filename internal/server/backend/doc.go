// Package backend answers the API for the whole cluster: it implements the interfaces that package
// api declares, on any node.
//
// It finds nothing out by itself. The shards are asked by way of their leaders (Shards), the other
// nodes by name (package cluster/noderpc), and what is wrong is judged by package internal/control/health.
// Each file has one part of the API: the interface that it wants of the shards, the methods that
// nodes answer for it, and the translation into the types of the API. Errors have one name throughout.
//
// A part more is a file here beside its routes in package api, and a line in [Backend.API]. The
// node need not know of it.
//
// It keeps no state and has no goroutine of its own. All methods may be called from any goroutine,
// and as soon as [New] has returned: what a node does not have yet is an api.UnavailableError.
//
// It does not decide: what an operator wants becomes a command for the meta group (Deps.Decide), or
// for the leader of a shard.
//
//	b := backend.New(logger, backend.Config{Node: "n0", Peer: peer, Version: version}, deps)
//	parts := b.API()
//	parts.Events = hub
//	server, err := api.New(logger, registry, api.Config{Node: "n0"}, parts)
package backend
