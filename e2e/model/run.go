package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/sitesim"
)

// Config is the environment of a run.
type Config struct {
	Binary   string // the sluice executable under test
	Previous string // that of the previous release, for plans that start with it
	Dir      string // an empty directory for data, backups and logs
	// Database is the URL of an empty database. By default the run starts a server, and only then can it stop or replace it.
	Database string
	// NATS is the address of a server with JetStream, for plans with connectors.
	NATS string
	// Table is the URL of a further empty database, for plans with a table.
	Table string
	// Bucket is the URL of a bucket that accepts any credentials, for plans with a tier.
	Bucket string
	// Timescale is the program directory of a PostgreSQL with TimescaleDB.
	Timescale string
	// Environ is added to the environment of the nodes.
	Environ []string
	// Recordings replace the generated readings.
	Recordings []Recording
	// Timeout bounds every wait for a condition; 0 is two minutes.
	Timeout time.Duration
	Logger  *slog.Logger // gets one record per step; nil is none
}

// Result describes a run, whether it has failed or not.
type Result struct {
	Plan    Plan           // with the steps that were begun, and none left to draw
	Present map[string]int // items at the end, by kind
	Lost    map[string]int // acknowledged items whose loss was permitted, by kind
	Alarms  []string       // and notes of a restore that reported a loss
	// Unreported counts the lost readings that no alarm or note has followed.
	Unreported int
}

// ErrImpossible means that a step of an explicit plan is not valid in its position.
var ErrImpossible = errors.New("step is not possible here")

// run is the state of one test. Only the goroutine of Run modifies it; the load uses the model, the members and the atomic fields.
type run struct {
	cfg         Config
	plan        Plan
	model       *model
	follower    *follower
	load        *load // nil while it is paused
	sequence    atomic.Int64
	halfOffline atomic.Bool  // see online
	replayed    atomic.Int64 // parts of the recordings that are acknowledged

	cluster  *devcluster.Cluster
	mu       sync.Mutex
	nodes    []*devcluster.Node // the members, under mu
	asked    atomic.Uint32      // rotates requests over the members
	previous bool               // the nodes run the previous release
	upgraded bool               // the feature level is that of the binary under test
	shards   int

	postgres       bool           // the cluster uses a database now
	configured     bool           // nodes start with the URL of a migration, which a restore needs
	server         *pgtest.Server // nil unless the run owns one
	databaseURL    string
	databaseDown   bool
	databaseCopied bool
	logsTruncated  bool // some replica has begun from a copy, so a refill may be incomplete

	gateway *sitesim.Gateway
	uplink  sync.Mutex // a second connection of the site would end the first

	streams    *streams // nil without connectors
	expiries   int      // see expire
	keepsHold  bool     // the operator does not resume a restored cluster yet
	rolledBack bool     // the latest return to a checkpoint was a rollback of all disks

	erasesTier  bool            // deletions reach the bucket at once
	everDeleted map[string]bool // such devices refuse old readings

	backups  []backup
	series   *series
	snapshot *snapshot
	alarmDue bool // a rollback has lost data that the database can tell of, and no alarm has said so
	alarms   []string
	// Readings that the last return to a checkpoint has lost without a report so far, and the same of earlier ones.
	unreported, unreportedBefore int
	unchecked                    bool // no check has followed the last return to a checkpoint
}

// Run performs a plan and ends with a comparison. A failed comparison is an error of type Differences.
func Run(ctx context.Context, cfg Config, plan Plan) (Result, error) {
	cfg.Timeout = cmp.Or(cfg.Timeout, 2*time.Minute)
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	r := &run{cfg: cfg, plan: plan, model: newModel(), follower: newFollower(), shards: plan.Shards, previous: plan.Previous, upgraded: !plan.Previous}
	r.plan.Steps, r.plan.Draw = nil, 0
	r.postgres = plan.Postgres
	r.erasesTier, r.everDeleted = !plan.mayRewind(), map[string]bool{}
	err := r.perform(ctx, plan)
	if err != nil && r.cluster != nil {
		for _, n := range r.cluster.Nodes() {
			err = errors.Join(err, n.Quit()) // the stacks explain a timeout
		}
	}
	err = errors.Join(err, r.close())
	res := Result{Plan: r.plan, Present: map[string]int{}, Lost: r.model.lost, Alarms: r.alarms, Unreported: r.unreportedBefore + r.unreported}
	for k, v := range r.model.now {
		if !v.permitAbsence() {
			res.Present[k.kind]++
		}
	}
	return res, err
}

func (r *run) perform(ctx context.Context, plan Plan) error {
	if err := r.start(ctx); err != nil {
		return fmt.Errorf("start: %w", err)
	}
	if err := r.startTanks(ctx); err != nil {
		return fmt.Errorf("send the history of the tanks: %w", err)
	}
	drawer, steps := newDrawer(plan.Seed), plan.Steps
	for drawn := 0; drawn <= plan.Draw; drawn++ {
		if drawn > 0 {
			steps = drawer.next(r)
		}
		for _, step := range steps {
			r.plan.Steps = append(r.plan.Steps, step)
			if err := r.step(ctx, step); err != nil {
				return fmt.Errorf("step %d (%v): %w", len(r.plan.Steps), step, err)
			}
		}
	}
	if err := r.step(ctx, Step{Action: "check"}); err != nil {
		return fmt.Errorf("final check: %w", err)
	}
	if err := r.finishTanks(ctx); err != nil {
		return fmt.Errorf("check the learned state of the tanks: %w", err)
	}
	return nil
}

// step waits for new writes of every kind, and performs an action while the load continues.
func (r *run) step(ctx context.Context, s Step) error {
	a := actionNamed(s.Action)
	if !slices.Contains(a.args(r), s.Arg) {
		return fmt.Errorf("%w: valid arguments are %v", ErrImpossible, a.args(r))
	}
	began := time.Now()
	if err := r.work(ctx); err != nil {
		return fmt.Errorf("load before the step: %w", err)
	}
	worked := time.Now()
	err := a.do(r, ctx, s.Arg)
	r.cfg.Logger.Info("step", "action", s, "load", worked.Sub(began).Round(time.Millisecond), "dur", time.Since(worked).Round(time.Millisecond))
	return err
}

func (r *run) close() error {
	r.abortLoad()
	r.stopSeries()
	if r.streams != nil {
		r.streams.js.Conn().Close()
	}
	var err error
	if r.cluster != nil {
		err = kill(r.cluster.Nodes()...)
	}
	if r.server != nil {
		err = errors.Join(err, r.server.Close())
	}
	return err
}

// permanent marks an error that a retry cannot resolve.
type permanent struct{ error }

func (p permanent) Unwrap() error { return p.error }

// retry calls try until it succeeds, and returns its last error after the timeout.
func (r *run) retry(ctx context.Context, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeout)
	defer cancel()
	var last error
	for pause := 25 * time.Millisecond; ; pause = min(pause*3/2, time.Second) {
		err := try(ctx)
		if err == nil || errors.As(err, new(permanent)) {
			return err
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("timeout: %w", last)
		case <-time.After(pause):
		}
	}
}
