package postgres

import (
	"context"
	"time"
)

// Limits are the values in force for Config.Retention, Config.AggregateRetention and Config.MinuteRetention.
type Limits struct {
	Readings, Aggregates, Minutes time.Duration
}

// currentLimits returns the values in force, or those of the configuration unless limitsKnown.
func (db *DB) currentLimits() Limits {
	if l := db.inForce.Load(); l != nil {
		return *l
	}
	return Limits{db.cfg.Retention, db.cfg.AggregateRetention, db.cfg.MinuteRetention}
}

// limitsKnown reports whether data may be deleted by the limits. Once true, it stays true.
func (db *DB) limitsKnown() bool {
	return db.cfg.LimitsInForce == nil || db.inForce.Load() != nil
}

// certainLimits is currentLimits for callers that discard data: unknown limits keep everything.
func (db *DB) certainLimits() Limits {
	if !db.limitsKnown() {
		return Limits{}
	}
	return db.currentLimits()
}

// Retention is how long readings are kept, by their own time; 0 is for ever.
func (db *DB) Retention() time.Duration { return db.currentLimits().Readings }

// loadLimits is called by the keeper only, so that the limits do not change while it applies them.
func (db *DB) loadLimits() {
	if db.cfg.LimitsInForce == nil {
		return
	}
	next, known := db.cfg.LimitsInForce()
	if known && (!db.limitsKnown() || next != db.currentLimits()) {
		db.inForce.Store(&next)
		db.maintained = time.Time{}
		db.policiesStale = true
	}
}

// followLimits applies changed limits to TimescaleDB's jobs.
func (db *DB) followLimits() {
	db.loadLimits()
	if !db.policiesStale || !db.hasAggregates() || db.cfg.ManualMigrations {
		return
	}
	err := db.withConn(db.ctx, db.reads, func(ctx context.Context, c *conn, _ string) error {
		return db.applyPolicies(ctx, c, true)
	})
	db.policiesStale = err != nil && (sqlState(err) == "" || passing(err))
	if err != nil && db.ctx.Err() == nil {
		db.logger.Warn("TimescaleDB's jobs or chunks do not match the configuration: run sluice database migrate as the owner of the tables", "err", err, "retrying", db.policiesStale)
	}
}
