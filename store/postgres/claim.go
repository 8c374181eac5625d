package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/lineage"
	"github.com/sluice-iot/sluice/telemetry"
)

// A watermark is an index of one particular log. A leader therefore claims its shard before it writes: it compares
// its history with the one in the database and records its timeline as the owner. Every later transaction checks the owner.
// store/lineage/DESIGN.md has the reasons.

// Keys of notes in flush_watermarks, which come out of the same backup as the rows that they describe.
const (
	laneOwner   = 5 // of each shard: until is the owner's timeline, lineage its lineage.Record
	laneForeign = 6 // of shard 0: readings measured up to last_index may have been stored by another history
)

// foreignAhead extends that bound for devices whose clocks are fast. Readings that are further ahead are always looked up.
const foreignAhead = 10 * time.Minute

// claims are the timelines under which this process has claimed shards.
type claims struct {
	mu     sync.Mutex
	shards map[telemetry.ShardID]claim
}

type claim struct {
	timeline lineage.ID   // that writes require of the database
	revoked  bool         // the database has had another owner since
	log      *lineage.Log // that reads require the watermarks to refer to
}

func (c *claims) of(shard telemetry.ShardID) claim {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.shards[shard]
}

func (c *claims) update(shard telemetry.ShardID, change func(*claim)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.shards == nil {
		c.shards = map[telemetry.ShardID]claim{}
	}
	v := c.shards[shard]
	change(&v)
	c.shards[shard] = v
}

func ownerOf(at map[laneOf]position, shard telemetry.ShardID) lineage.ID {
	return lineage.ID(at[laneOf{shard, laneOwner}].until)
}

// checkWrite fails, and revokes the claim, if another timeline owns a shard.
func (c *claims) checkWrite(shard telemetry.ShardID, at map[laneOf]position) error {
	if own := c.of(shard).timeline; own == 0 || own == ownerOf(at, shard) {
		return nil
	}
	return c.revoke(shard)
}

// checkRead is checkWrite that also accepts the timelines of earlier leaders.
func (c *claims) checkRead(shard telemetry.ShardID, at map[laneOf]position) error {
	if log := c.of(shard).log; log == nil || log.Matches(ownerOf(at, shard), watermarksOf(at, shard)) {
		return nil
	}
	return c.revoke(shard)
}

func (c *claims) revoke(shard telemetry.ShardID) error {
	c.update(shard, func(v *claim) { v.revoked = true })
	return fmt.Errorf("shard %d: %w", shard, store.ErrUnclaimed)
}

// Expect lets a leader read a shard before it has claimed it, as long as the watermarks refer to its log. So queries need no write,
// and wait for no lock of the previous leader.
func (db *DB) Expect(shard telemetry.ShardID, log lineage.Log) {
	db.claims.update(shard, func(v *claim) { v.log = &log })
}

// Claimed reports whether the latest claim of a shard is still valid, as far as this process has seen.
func (db *DB) Claimed(shard telemetry.ShardID) bool { return !db.claims.of(shard).revoked }

const (
	createOwner = `insert into flush_watermarks (cluster, namespace, shard, lane, last_index, term) values ($1, $2, $3, 5, 0, 0)
		on conflict (cluster, namespace, shard, lane) do nothing`
	lockShard = `select from flush_watermarks where cluster = $1 and namespace = $2 and shard = $3 and lane <> 6 order by lane for update`
	// Shard 0 lists the clusters that have no rows for this shard, because they had fewer shards.
	selectRecords = `select cluster, shard, lane, last_index, coalesce(until, 0), term, case when shard = $2 then lineage end
		from flush_watermarks where namespace = $1 and shard in (0, $2)`
	setOwner = `update flush_watermarks set until = $4, term = $5, lineage = $6::text::jsonb, updated = now()
		where cluster = $1 and namespace = $2 and shard = $3 and lane = 5`
	setWatermark = `insert into flush_watermarks (cluster, namespace, shard, lane, last_index, until, term) values ($1, $2, $3, $4, $5, $6, $7)
		on conflict (cluster, namespace, shard, lane) do update
		set last_index = excluded.last_index, until = excluded.until, term = excluded.term, updated = now()`
	noteForeign = `insert into flush_watermarks as w (cluster, namespace, shard, lane, last_index, term)
		values ($1, $2, 0, 6, greatest($3, (extract(epoch from now()) * 1000000)::bigint) + $4, 0)
		on conflict (cluster, namespace, shard, lane) do update set last_index = greatest(w.last_index, excluded.last_index), updated = now()`
	acceptLoss   = `update flush_watermarks set lineage = lineage - 'loss' where cluster = $1 and namespace = $2 and shard = $3 and lane = 5`
	noteRecovery = `update flush_watermarks set lineage = coalesce(lineage, '{}') || '{"recovered": true}'
		where cluster = $1 and namespace = $2 and shard = $3 and lane = 5`
)

// claiming is one transaction that claims a shard.
type claiming struct {
	db      *DB
	conn    *conn
	cluster string
	shard   telemetry.ShardID
	log     lineage.Log

	own     lineage.Record
	others  map[string]lineage.Record
	term    uint64 // the highest of the shard's rows
	foreign int64  // the note of laneForeign
}

// Claim makes the watermarks of a shard refer to a log, and repairs them if they referred to another history. verify must
// prove that the caller still leads the shard: a deposed leader cannot tell its successor from another history.
//
// The commit waits for no standby. A claim that a failover loses is revoked and made again.
func (db *DB) Claim(ctx context.Context, shard telemetry.ShardID, log lineage.Log, verify func() error) (plan lineage.Plan, err error) {
	err = db.withConn(ctx, db.writes, func(ctx context.Context, c *conn, cluster string) error {
		return c.within(ctx, "; set local synchronous_commit = off", func() (err error) {
			t := claiming{db: db, conn: c, cluster: cluster, shard: shard, log: log}
			plan, err = t.run(ctx, verify)
			return err
		})
	})
	if err != nil {
		if code := sqlState(err); code == codeDiskFull || code == codePrivilege { // no write follows a failed claim
			db.noteWrite(err)
		}
		return plan, fmt.Errorf("claim shard %d in the database: %w", shard, explain(err))
	}
	db.leases.forget(shard)
	log.Inherited = math.MaxUint64 // from now on this leader moves the watermarks
	db.claims.update(shard, func(v *claim) { *v = claim{timeline: log.History.Latest().ID, log: &log} })
	return plan, nil
}

// within runs do in a transaction that begins with some settings.
func (c *conn) within(ctx context.Context, settings string, do func() error) error {
	_, err := c.Exec(ctx, c.begin()+settings)
	if err == nil {
		err = do()
	}
	if err == nil {
		return c.commit(ctx)
	}
	if !c.IsClosed() {
		_, e := c.Exec(ctx, "rollback")
		err = errors.Join(err, e)
	}
	return err
}

// key returns the first arguments of a statement about the shard, and the others after them.
func (t *claiming) key(more ...any) []any {
	return append([]any{t.cluster, int64(t.db.cfg.Namespace), int64(t.shard)}, more...)
}

func (t *claiming) run(ctx context.Context, verify func() error) (lineage.Plan, error) {
	if err := t.read(ctx); err != nil {
		return lineage.Plan{}, err
	}
	plan := lineage.Reconcile(t.log, t.own, t.others)
	if len(t.log.History) == 0 && !plan.Diverged && t.foreign > 0 {
		plan.Foreign = false // without timelines every claim looks like the first
	}
	plan.Forks.Until = max(plan.Forks.Until, t.foreign-foreignAhead.Microseconds()) // another shard may have diverged
	rewrite := plan.Diverged || plan.Record.Owner.Stored != t.own.Owner.Stored || t.term > t.log.Term
	if rewrite {
		if err := verify(); err != nil {
			return plan, err
		}
	}
	record, err := json.Marshal(lineage.Record{Owner: lineage.Branch{History: t.log.History}, Abandoned: plan.Record.Abandoned, Loss: plan.Record.Loss})
	if err != nil {
		return plan, fmt.Errorf("encode lineage: %w", err)
	}
	var all pgx.Batch
	all.Queue(setOwner, t.key(int64(t.log.History.Latest().ID), int64(t.log.Term), string(record))...)
	if w := plan.Record.Owner.Stored; rewrite {
		for lane, to := range w.To {
			all.Queue(setWatermark, t.key(int16(lane), int64(to), nil, int64(t.log.Term))...)
		}
		all.Queue(setWatermark, t.key(int16(telemetry.LaneBacklog), int64(w.Gap.From), int64(w.Gap.To), int64(t.log.Term))...)
	}
	if plan.Foreign {
		all.Queue(noteForeign, t.cluster, int64(t.db.cfg.Namespace), t.log.Now.UnixMicro(), foreignAhead.Microseconds())
	}
	t.queueBranches(&all, &plan)
	return plan, t.conn.SendBatch(ctx, &all).Close()
}

// read locks the rows of the shard, and then reads its records in all clusters.
func (t *claiming) read(ctx context.Context) error {
	var lock pgx.Batch
	lock.Queue(createOwner, t.key()...)
	lock.Queue(lockShard, t.key()...)
	if err := t.conn.SendBatch(ctx, &lock).Close(); err != nil {
		return fmt.Errorf("lock watermarks: %w", err)
	}
	rows, err := t.conn.Query(ctx, selectRecords, int64(t.db.cfg.Namespace), int64(t.shard))
	if err != nil {
		return fmt.Errorf("read lineage: %w", err)
	}
	positions, records := map[string]map[laneOf]position{}, map[string]lineage.Record{}
	var cluster string
	var shard, index, until, term int64
	var lane int16
	var document []byte
	_, err = pgx.ForEachRow(rows, []any{&cluster, &shard, &lane, &index, &until, &term, &document}, func() (err error) {
		if positions[cluster] == nil {
			positions[cluster] = map[laneOf]position{}
		}
		positions[cluster][laneOf{telemetry.ShardID(shard), telemetry.Lane(lane)}] = position{uint64(index), uint64(until), uint64(term)}
		r := records[cluster]
		if document != nil {
			err = json.Unmarshal(document, &r)
		}
		records[cluster] = r
		return err
	})
	if err != nil {
		return fmt.Errorf("read lineage: %w", err)
	}
	for cluster, r := range records {
		r.Owner.Stored = watermarksOf(positions[cluster], t.shard)
		records[cluster] = r
	}
	for key, p := range positions[t.cluster] {
		if key.shard == t.shard {
			t.term = max(t.term, p.term)
		}
	}
	t.own, t.foreign = records[t.cluster], int64(positions[t.cluster][laneOf{0, laneForeign}].index)
	delete(records, t.cluster)
	t.others = records
	return t.distrustEmptied(ctx)
}

// distrustEmptied drops the watermarks of other clusters whose readings are gone, see canary.go. Those clusters do not run
// any more, so they cannot notice it themselves.
func (t *claiming) distrustEmptied(ctx context.Context) error {
	for cluster, r := range t.others {
		if plan := lineage.Reconcile(t.log, t.own, map[string]lineage.Record{cluster: r}); len(plan.Ancestors) == 0 {
			continue // not needed by this claim
		}
		gone, err := t.db.readingsGone(ctx, t.conn, cluster, t.log.Now, t.db.Retention())
		if err != nil {
			return err
		}
		if gone {
			t.others[cluster] = lineage.Record{Owner: lineage.Branch{History: r.Owner.History}}
		}
	}
	return nil
}

// AcceptDivergence removes the record of a shard's latest divergence.
func (db *DB) AcceptDivergence(ctx context.Context, shard telemetry.ShardID) error {
	err := db.change(ctx, func(ctx context.Context, c *conn, cluster string) error {
		_, err := c.Exec(ctx, acceptLoss, cluster, int64(db.cfg.Namespace), int64(shard))
		return err
	})
	if err != nil {
		return fmt.Errorf("accept the divergence of shard %d: %w", shard, explain(err))
	}
	return nil
}

// ExpectDivergence announces that `cluster recover` continues some shards from logs that may lack stored entries. Their next
// claim repairs the watermarks without an alarm.
func (db *DB) ExpectDivergence(ctx context.Context, shards []telemetry.ShardID) error {
	err := db.change(ctx, func(ctx context.Context, c *conn, cluster string) error {
		var all pgx.Batch
		for _, shard := range shards {
			all.Queue(createOwner, cluster, int64(db.cfg.Namespace), int64(shard))
			all.Queue(noteRecovery, cluster, int64(db.cfg.Namespace), int64(shard))
		}
		all.Queue(noteForeign, cluster, int64(db.cfg.Namespace), time.Now().UnixMicro(), foreignAhead.Microseconds())
		return c.SendBatch(ctx, &all).Close()
	})
	if err != nil {
		return fmt.Errorf("record the recovery in the database: %w", explain(err))
	}
	return nil
}

// mayBeForeign reports whether another history may have stored some of a device's readings, which are in ascending order.
func (db *DB) mayBeForeign(points []store.Point) bool {
	bound := db.foreign.Load()
	return bound > 0 && len(points) > 0 && (points[0].Time <= bound || points[len(points)-1].Quality&telemetry.QualityFuture != 0)
}
