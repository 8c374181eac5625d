// Package gossiptest looks for leaked goroutines in the tests of packages that run gossip on real sockets.
package gossiptest
