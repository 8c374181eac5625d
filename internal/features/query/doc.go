// Package query serves readings, aggregates, states, expected values, forecasts, exports and PromQL over HTTP. The packages
// below shard/query compute them on the leaders of the shards.
package query
