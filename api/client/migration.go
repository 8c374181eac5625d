package client

import (
	"context"
	"net/http"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

const migrationPath = "/api/v1/store/migration"

// Migration returns the progress of the migration from the embedded store to a database.
func (c *Client) Migration(ctx context.Context) (v1.Migration, error) {
	return get[v1.Migration](ctx, c, migrationPath, nil)
}

// StartMigration starts that migration, or updates the one under way. It does not wait for its end.
func (c *Client) StartMigration(ctx context.Context, q v1.MigrationRequest) (v1.Migration, error) {
	return sendRepeatable[v1.Migration](ctx, c, http.MethodPut, migrationPath, q)
}

// CancelMigration returns v1.ErrConflict if the cluster has already switched.
func (c *Client) CancelMigration(ctx context.Context) error {
	return c.act(ctx, http.MethodDelete, migrationPath)
}
