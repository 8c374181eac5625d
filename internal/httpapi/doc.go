// Package httpapi is the HTTP server of a node, without its routes. Each feature adds its own routes, with their roles and
// the access of limited tokens. The server supplies the parts that all routes share: the role check, the confinement to
// device groups, audit records, parameters, cursors (FORMAT.md), problem details and the OpenAPI document.
//
//	server, err := httpapi.New(logger, registry, config, deps)
//	jobs.AddRoutes(server, service)
//	err = server.Finish()
//	err = server.Serve(ctx, listener)
//
// Invariants:
//
//   - Every error response is a problem (RFC 9457) whose detail names the remedy, also for unknown routes and methods.
//     Only the routes that imitate InfluxDB, Prometheus and AWS use the error format of their clients.
//   - A route that no call of [Server.Admit] names refuses all callers that are limited to device groups.
//   - A list that is read page by page neither repeats nor skips an entry that existed at its start.
//   - No client makes the node wait. A connection without progress for Config.ProgressTimeout is closed, and the memory
//     of each request has a bound.
//
// The package starts no goroutines except those of net/http, and Serve returns after all of them.
package httpapi
