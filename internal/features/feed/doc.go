// Package feed serves the feed of the whole cluster from any node: every accepted reading, once, in order per device.
//
// A Service combines the shards' feeds (package shard/tail), keeps their order across resizes, and measures the lag in the
// shards that its node leads. It keeps no state of its own: positions are in the shards or in the caller's Cursor. Its methods
// may be called from any goroutine. Package shard/device/feed has the design.
//
//	page, err := service.Read(ctx, consumers.Query{Consumer: "billing", Limit: 1000, Wait: time.Minute})
//	err = process(page.Records)
//	err = service.Commit(ctx, "billing", page.Cursor)
package feed
