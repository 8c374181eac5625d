// Package blocktest makes messages, and blocks of them, for the tests of the shard's
// packages. It keeps nothing; its functions may be called from any goroutine.
package blocktest
