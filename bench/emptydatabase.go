package bench

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// ConnectEmpty connects to a database that no cluster has used.
func ConnectEmpty(ctx context.Context, url string) (*pgx.Conn, error) {
	db, err := pgx.Connect(ctx, url)
	if err != nil {
		return nil, fmt.Errorf("connect to the database: %w", err)
	}
	var used bool
	err = db.QueryRow(ctx, "select to_regclass('telemetry') is not null").Scan(&used)
	if err == nil && used {
		err = errors.New("the database already has a telemetry table: use an empty database")
	}
	if err != nil {
		return nil, errors.Join(err, db.Close(context.WithoutCancel(ctx)))
	}
	return db, nil
}
