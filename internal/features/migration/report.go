package migration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/store/postgres"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	reportTimeout = 10 * time.Second
	// finalTimeout allows for storing the devices of all shards that a node leads.
	finalTimeout = 2 * time.Minute
	// caughtUpFor is how long a shard counts as caught up. Under load, not all shards are at the same moment.
	caughtUpFor = 15 * time.Second
)

var reportMethod = noderpc.Method[reportRequest, report]{Name: "migration"}

type reportRequest struct {
	// Final asks leaders to complete their shards. It is valid once all nodes have reported Holding.
	Final bool `json:"final,omitempty"`
}

// report is the state of one node.
type report struct {
	Version uint64        `json:"version"`           // of the record
	Files   bool          `json:"files,omitempty"`   // the node uses the embedded store
	Holding bool          `json:"holding,omitempty"` // it proposes no flush under this record
	Problem string        `json:"problem,omitempty"`
	Shards  []shardReport `json:"shards,omitempty"` // that it leads
}

type shardReport struct {
	ID       telemetry.ShardID  `json:"id"`
	Totals   v1.MigrationTotals `json:"totals"`
	CaughtUp bool               `json:"caught_up,omitempty"`
	Complete bool               `json:"complete,omitempty"` // the database has every flush of the log
	Problem  string             `json:"problem,omitempty"`
}

func (s *Service) report(ctx context.Context, q reportRequest) (report, error) {
	r := s.record()
	out := report{Version: r.version, Files: s.deps.Files != nil}
	c := s.copier.Load()
	if c == nil {
		out.Problem = "it has not begun to copy"
		if err := s.problem.Load(); err != nil && *err != nil {
			out.Problem = (*err).Error()
		}
		return out, nil
	}
	out.Holding = r.Phase == v1.MigrationSwitching && !s.deps.Deciding()
	progress, err := c.db.Transfers(ctx)
	if err != nil {
		out.Problem = err.Error()
		return out, nil
	}
	for _, replica := range s.deps.Replicas() {
		if !replica.Leads {
			continue
		}
		one, err := c.report(ctx, replica, progress[replica.ID])
		if err == nil && q.Final && one.Complete {
			err = c.finish(ctx, replica)
		}
		if err != nil {
			one.Problem = err.Error()
		}
		out.Shards = append(out.Shards, one)
	}
	return out, nil
}

// report describes a shard that this node leads. Its error is an obstacle to the switch.
func (c *copier) report(ctx context.Context, r shard.Source, at postgres.Transferred) (shardReport, error) {
	f, state := r.Machine.Feed(), c.state(r.ID)
	from, err := sourceOf(&at)
	out := shardReport{ID: r.ID, Complete: at.Index == f.Watermarks.Low(), Totals: v1.MigrationTotals{
		CopiedRows: from.Rows, Readings: at.Stored.Readings, Rollups: at.Stored.Rollups, Duplicates: at.Duplicates, Refused: at.Refused,
	}}
	out.CaughtUp = out.Complete || at.Index > 0 && time.Since(state.caughtUp) < caughtUpFor
	if keep := c.cfg.Database.Retention; keep > 0 && from.OverdueOldest < clock.Now().Add(-keep).UnixMicro() {
		out.Totals.Overdue = from.Overdue
	}
	if err == nil && at.Index < f.Durable {
		out.Totals.RemainingRows, err = c.files.CountFeed(ctx, r.ID, at.Index, f.Durable)
	}
	if name, committed := slowestConsumer(&f); err == nil && committed < from.Unjournaled {
		err = fmt.Errorf("feed consumer %s has gone back to records that only the files can deliver: let it catch up, or delete it", name)
	}
	return out, cmp.Or(checkHistory(&f, at.Index, &from), state.problem, err)
}

// finish stores the current devices and anomalies of a shard, and proves that the database durably has its last flush.
func (c *copier) finish(ctx context.Context, r shard.Source) error {
	state := &telemetry.Batch{Shard: r.ID}
	state.Updates, state.Anomalies = r.Machine.Everything()
	if err := c.db.TransferState(ctx, state); err != nil {
		return err
	}
	stored, err := c.db.Confirm(ctx, r.ID)
	if err := cmp.Or(err, r.Verify()); err != nil {
		return err
	}
	if decided := r.Machine.Progress().Watermarks; stored != decided {
		return fmt.Errorf("the database has the entries up to %d, but the files those up to %d", stored.Low(), decided.Low())
	}
	return nil
}

// survey combines the reports of all nodes.
type survey struct {
	totals  v1.MigrationTotals
	problem error // the first of any node or shard

	caughtUp, complete bool // all shards
	holding            bool // all nodes
	files              bool // any reachable node
}

func (s *Service) survey(ctx context.Context, r *record, final bool) survey {
	timeout := reportTimeout
	if final {
		timeout = finalTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	st := s.deps.Meta.State()
	ids := slices.Sorted(maps.Keys(st.Nodes))
	var peers []string
	for _, id := range ids {
		peers = append(peers, st.Nodes[id].Peer())
	}
	v := survey{caughtUp: true, complete: true, holding: true}
	shards := map[telemetry.ShardID]shardReport{}
	for i, a := range reportMethod.AskAll(ctx, s.deps.Nodes, peers, reportRequest{Final: final}) {
		if a.Err != nil {
			v.note("node %s does not answer: start or evict it", ids[i])
		} else if a.Value.Problem != "" {
			v.note("node %s: %s", ids[i], a.Value.Problem)
		}
		v.holding = v.holding && a.Value.Holding && a.Value.Version == r.version
		v.files = v.files || a.Value.Files
		for _, one := range a.Value.Shards {
			shards[one.ID] = one
		}
	}
	for id := range telemetry.ShardID(len(st.Table)) {
		one, ok := shards[id]
		if !ok {
			one = shardReport{ID: id, Problem: "it has no leader"}
		}
		v.add(&one)
	}
	if st.Resize != nil {
		v.note("the number of shards is changing")
	}
	return v
}

func (v *survey) note(format string, args ...any) {
	v.problem = cmp.Or(v.problem, fmt.Errorf(format, args...))
}

func (v *survey) add(r *shardReport) {
	if r.Problem != "" {
		v.note("shard %d: %s", r.ID, r.Problem)
	}
	v.caughtUp = v.caughtUp && r.CaughtUp
	v.complete = v.complete && r.Complete
	v.totals.CopiedRows += r.Totals.CopiedRows
	v.totals.RemainingRows += r.Totals.RemainingRows
	v.totals.Readings += r.Totals.Readings
	v.totals.Rollups += r.Totals.Rollups
	v.totals.Duplicates += r.Totals.Duplicates
	v.totals.Refused += r.Totals.Refused
	v.totals.Overdue += r.Totals.Overdue
}

var errUnconfirmed = errors.New("`sluice database move --confirm` switches anyway")

// obstacle returns the reason why the cluster cannot switch, apart from rows that are still to be copied.
func (v *survey) obstacle(r *record) error {
	if v.problem != nil || r.Confirmed || !v.caughtUp {
		return v.problem
	}
	var losses string
	if n := v.totals.Refused; n > 0 {
		losses += fmt.Sprintf("the database refused %d rows, which are in its table dead_letters and can be replayed after the switch; ", n)
	}
	if n := v.totals.Overdue; n > 0 {
		losses += fmt.Sprintf("the database would delete %d readings whose own time is older than store.retention: raise that setting to keep them; ", n)
	}
	if losses == "" {
		return nil
	}
	return fmt.Errorf("%s%w", losses, errUnconfirmed)
}
