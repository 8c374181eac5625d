package postgres

import (
	"context"
	"sync"
	"time"
)

const (
	// sizeEvery limits the load on the server, which examines every file of the database.
	sizeEvery = time.Minute
	// sizeTimeout is short, because the status of the cluster waits for the size.
	sizeTimeout = time.Second
)

type sizeCache struct {
	mu    sync.Mutex
	bytes int64 // 0 if the last measurement failed
	due   time.Time
}

// Size returns the size of the whole database, as of up to a minute ago. While one caller measures it, the others get the
// previous result. Failures are not reported, because an outage has its own alarm.
func (db *DB) Size(ctx context.Context) (bytes int64, known bool) {
	if db.Health() != nil {
		return 0, false
	}
	s := &db.size
	s.mu.Lock()
	bytes = s.bytes
	due := !time.Now().Before(s.due)
	if due {
		s.due = time.Now().Add(sizeEvery)
	}
	s.mu.Unlock()
	if due {
		bytes = db.measureSize(ctx)
		s.mu.Lock()
		s.bytes = bytes
		s.mu.Unlock()
	}
	return bytes, bytes > 0
}

// measureSize returns 0 if it fails. It outlasts a caller that leaves, because others share the result.
func (db *DB) measureSize(ctx context.Context) (bytes int64) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sizeTimeout)
	defer cancel()
	err := db.withConn(ctx, db.reads, func(ctx context.Context, c *conn, _ string) error {
		return c.QueryRow(ctx, "select pg_database_size(current_database())").Scan(&bytes)
	})
	if err != nil {
		db.logger.Debug("cannot measure the size of the database", "err", explain(err))
		return 0
	}
	return bytes
}
