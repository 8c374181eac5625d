package model

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/api/client"
)

// check pauses the load and compares the cluster with the model. For linearizable kinds the first successful answer of the API
// counts, even if it is given during a repair. The other views must become correct once everything is flushed.
func (r *run) check(ctx context.Context, _ int) error {
	r.unchecked = false
	if err := r.pauseLoad(); err != nil {
		return err
	}
	if err := r.startDatabase(ctx, 0); err != nil {
		return err
	}
	var first []view
	for _, k := range kindsOf(r.postgres) {
		if !k.linearizable {
			continue
		}
		err := r.callAttended(ctx, func(ctx context.Context, cl *client.Client) error {
			v := view{k.name, "first answer of the API", observed{}}
			err := k.api(r, ctx, cl, v.items)
			if err == nil {
				first = append(first, v)
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("read %s: %w", k.name, err)
		}
	}
	compare := func(ctx context.Context, cl *client.Client) error {
		views, err := r.views(ctx, cl)
		if err != nil {
			return err
		}
		if diffs := r.model.compare(append(views, first...)); len(diffs) > 0 {
			return Differences(diffs)
		}
		if err := errors.Join(r.checkTrained(ctx, cl), r.checkConnectors(ctx, cl), r.checkTable(ctx)); err != nil {
			return err
		}
		return r.checkPromQL(ctx, cl)
	}
	err := r.callAttended(ctx, func(ctx context.Context, cl *client.Client) error {
		ledger, err := cl.Ledger(ctx)
		if err != nil {
			return err
		}
		if ledger.Totals.Pending > 0 {
			return fmt.Errorf("%d messages are not flushed", ledger.Totals.Pending)
		}
		if r.alarmDue {
			return errors.New("a rollback has lost acknowledged data, and no alarm says so")
		}
		return compare(ctx, cl)
	})
	if err != nil && !errors.As(err, new(Differences)) {
		err = errors.Join(err, ask(ctx, r.anyNode(), compare)) // shows the effect of a stalled flush
	}
	return err
}

// views reads every kind through the API and, with a database, through SQL.
func (r *run) views(ctx context.Context, cl *client.Client) (views []view, err error) {
	for _, k := range kindsOf(r.postgres) {
		if k.sql != nil && r.postgres {
			v := view{k.name, "SQL", observed{}}
			if err := r.sqlWithTier(ctx, func(conn *pgx.Conn) error { return k.sql(ctx, conn, v.items) }); err != nil {
				return nil, fmt.Errorf("read %s: %w", k.name, err)
			}
			views = append(views, v)
		}
		if k.api == nil {
			continue
		}
		v := view{k.name, "API", observed{}}
		if err := k.api(r, ctx, cl, v.items); err != nil {
			return nil, fmt.Errorf("read %s: %w", k.name, err)
		}
		views = append(views, v)
	}
	replayed, err := r.feedViews(ctx, cl)
	return append(views, replayed...), err
}
