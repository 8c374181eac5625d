// Package models keeps the cluster's trained models and runs them on the feed. docs/guides/models.md states the guarantees,
// DESIGN.md how they are kept, and FORMAT.md what is stored.
//
// A [Manager] owns one goroutine per assigned model, which scores the shards that its node leads. It keeps nothing that
// cannot be read again from the store. A [Service] changes the models for the HTTP API. The methods of both are safe for
// concurrent use.
package models
