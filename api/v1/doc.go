// Package v1 declares the request and response bodies, limits and errors of the HTTP API below /api/v1.
//
// The server and the client (package api/client) share these types. Struct tags are the source of the
// OpenAPI document. The package has no state and must not import server code, so that clients stay small.
// Jobs are declared in api/v1/jobspec, firmware in api/v1/manifest and rollouts in api/v1/rolloutspec.
package v1
