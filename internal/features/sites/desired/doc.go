// Package desired is the cluster's side of the management of edge agents. For each site that is connected to this node, it
// keeps the digests in the site's shadow current, serves the content that they name, and stores the agent's reports in the
// shadow. internal/edge/managed/DESIGN.md describes the exchange.
//
// It has no durable state and starts no goroutines. A Service is safe for concurrent use.
package desired
