package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/store"
)

// The nodes keep the facts in sluice_refresh, and the job sluice_aggregate adapts the refresh policies to them.

const (
	// largeFleetRate is the number of readings per second from which minutes are stored only if necessary. Below it, they
	// cost little, and a dashboard of the whole fleet benefits from them.
	largeFleetRate = 1000
	// ruleWait covers two runs of sluice_aggregate.
	ruleWait = 150 * time.Second
)

var errNotRefreshed = errors.New("the job sluice_aggregate has not yet refreshed the aggregates of the expiring readings")

// minutesOptional reports whether the configuration keeps the readings of all minutes that would be stored.
func (db *DB) minutesOptional(h history) bool {
	cfg := &db.cfg
	return !h.keepMinutes && db.currentLimits() == Limits{} &&
		(cfg.LocalRetention == 0 || cfg.LocalRetention >= minuteRetentionDefault+day)
}

// noteLargeFleet records once that the rate has been high.
func (db *DB) noteLargeFleet(ctx context.Context, c *conn, readings *tableLayout) error {
	if readings.Rate < largeFleetRate || readings.LargeFleet {
		return nil
	}
	return c.execCommitted(ctx, "select sluice_note_large_fleet(), set_config('synchronous_commit', 'local', true)")
}

// prepareRules returns once no refresh will reach the readings that some rules remove. It would empty their buckets.
func (db *DB) prepareRules(ctx context.Context, e *store.Expiry) error {
	shortest := store.Forever
	for i := range e.Schedules {
		for keep := range sensorsByKeep(&e.Schedules[i]) {
			if keep != store.Forever && (shortest == store.Forever || keep < shortest) {
				shortest = keep
			}
		}
	}
	if shortest == store.Forever || !db.hasAggregates() {
		return nil
	}
	for began := time.Now(); time.Since(began) < ruleWait; {
		var prepared bool
		err := db.change(ctx, func(ctx context.Context, c *conn, _ string) error {
			return c.QueryRow(ctx, "select sluice_prepare_rule(make_interval(secs => $1))", time.Duration(shortest).Seconds()).Scan(&prepared)
		})
		if err != nil {
			return fmt.Errorf("limit the refresh of the aggregates: %w", err)
		}
		if prepared {
			return nil
		}
		if err := retry.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
	return errNotRefreshed
}
