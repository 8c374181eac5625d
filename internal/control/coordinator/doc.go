// Package coordinator carries a request from the node that has received it to the whole cluster. The services of features
// embed a [Coordinator], and use it to ask the leaders of shards and the other nodes, and to change a setting and wait until it
// is in force.
//
// It keeps no state and has no goroutine. All methods may be called from any goroutine. Errors are those of package api/v1.
package coordinator
