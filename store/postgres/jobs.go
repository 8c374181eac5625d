package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/obs"
)

const (
	// monitorEvery is how often the jobs and the parent table are checked.
	monitorEvery = 10 * time.Second
	// jobStartGrace is how long a job may wait for a free worker.
	jobStartGrace = 2 * time.Minute
	// jobCrashGrace covers the five minutes that the scheduler waits after a job was killed, as by a restart.
	jobCrashGrace = 15 * time.Minute
	// jobRunMax is how long one run may take, unless the job's interval is longer.
	jobRunMax = time.Hour
	// jobLockFailuresMax is how many runs in a row may fail for a lock, as beside a manual refresh.
	jobLockFailuresMax = 2
	// aggregateLockGrace is how long those failures take with TimescaleDB's default retry period. sluice_aggregate is retried
	// sooner, and would otherwise raise the alarm beside any refresh of a minute.
	aggregateLockGrace = 15 * time.Minute
)

// States of a job that raise an alarm; they are the values of a metric's label.
const (
	jobMissing = "missing"
	jobPaused  = "paused"
	jobFailing = "failing"
	jobOverdue = "overdue"
)

var jobStates = []string{jobMissing, jobPaused, jobFailing, jobOverdue}

// job is a background job of telemetry or its aggregates. Ages are by the server's clock.
type job struct {
	ID        int32
	Proc, Rel string
	Scheduled bool
	Every     time.Duration
	Failures  int32          // in a row
	Code      string         // SQLSTATE of the last failure, if the role may see it
	Message   string         // likewise
	Failing   *time.Duration // since the first of those failures; nil if the role may not see it
	Late      *time.Duration // since it was due; nil before its first run and during a run
	Started   *time.Duration // since an unfinished run began
	Running   bool
}

const (
	selectJobs = `select j.job_id, j.proc_name::text, coalesce(a.view_name, j.hypertable_name, 'telemetry')::text, j.scheduled, j.schedule_interval,
			case when s.last_run_status = 'Failed' then greatest(e.failures, 1) else coalesce(e.failures, 0) end::int,
			coalesce(e.sqlerrcode, ''), coalesce(e.err_message, ''), now() - e.since,
			case when isfinite(s.next_start) then now() - s.next_start end,
			case when isfinite(s.last_run_started_at) and s.last_run_status is null then now() - s.last_run_started_at end,
			exists (select from pg_stat_activity p where p.datname = current_database() and p.application_name = j.application_name)
		from timescaledb_information.jobs j
		left join timescaledb_information.continuous_aggregates a
			on (a.materialization_hypertable_schema, a.materialization_hypertable_name) = (j.hypertable_schema, j.hypertable_name)
		left join lateral (select * from timescaledb_information.job_stats where job_id = j.job_id limit 1) s on true
		left join lateral (select sqlerrcode, err_message, count(*) over () as failures, min(start_time) over () as since
			from timescaledb_information.job_errors
			where s.last_run_status is distinct from 'Success' and job_id = j.job_id and sqlerrcode is not null
				and start_time > s.last_successful_finish order by start_time desc limit 1) e on true
		where coalesce(a.view_schema, j.hypertable_schema) = current_schema() and coalesce(a.view_name, j.hypertable_name) = any($1)
			or j.proc_schema = current_schema() and j.proc_name in ('sluice_compress', 'sluice_aggregate')
		order by 1`
	// Other roles' backend_type is hidden from a role without privileges; application_name is not.
	selectScheduler = `select exists (select from pg_stat_activity
		where datname = current_database() and application_name = 'TimescaleDB Background Worker Scheduler')`

	schedulerAlarm = "database: TimescaleDB's job scheduler is not running, so nothing is aggregated, compressed or dropped: " +
		"run SELECT _timescaledb_functions.start_background_workers() as a superuser, and check timescaledb.max_background_workers and max_worker_processes"
)

// state returns one of jobStates and the alarm, or nothing for a healthy job. known is how long
// this process has known the job.
func (j *job) state(known time.Duration) (state, text string) {
	name := fmt.Sprintf("database: TimescaleDB job %d (%s of %s)", j.ID, j.Proc, j.Rel)
	switch {
	case !j.Scheduled:
		return jobPaused, fmt.Sprintf("%s is not scheduled: run SELECT alter_job(%d, scheduled => true)", name, j.ID)
	case j.Failures > 0 && !j.brieflyLocked():
		if j.Message == "" {
			return jobFailing, name + " is failing: see timescaledb_information.job_errors as the owner of the tables"
		}
		return jobFailing, fmt.Sprintf("%s is failing: %s (timescaledb_information.job_errors)", name, obs.OneLine(j.Message))
	case j.Started != nil && j.Running:
		if limit := max(jobRunMax, j.Every); *j.Started > limit {
			return jobOverdue, fmt.Sprintf("%s is overdue, its run has taken more than %v: see pg_stat_activity", name, limit)
		}
	case j.Started != nil && *j.Started > jobCrashGrace, j.Started == nil && j.Late != nil && *j.Late > jobStartGrace,
		j.Started == nil && j.Late == nil && known > jobStartGrace:
		return jobOverdue, name + " is overdue: check timescaledb.max_background_workers, max_worker_processes and the server's log"
	}
	return "", ""
}

// brieflyLocked reports whether the job has failed for a lock that is still expected to end by itself.
func (j *job) brieflyLocked() bool {
	if j.Code != codeLockTimeout {
		return false
	}
	if j.Failures <= jobLockFailuresMax {
		return true
	}
	return j.Proc == aggregateProc && j.Failing != nil && *j.Failing < aggregateLockGrace
}

// pausedBySluice reports whether sluice_schedule_minutes has paused the job.
func (j *job) pausedBySluice(ctx context.Context, c *conn) (paused bool, err error) {
	if !j.Scheduled && j.Proc == refreshProc && j.Rel == aggregateViews[0].Name {
		err = c.QueryRow(ctx, "select minutes_paused from sluice_refresh").Scan(&paused)
	}
	return paused, err
}

// monitor is the keeper's memory between two checks.
type monitor struct {
	checked     time.Time
	firstSeen   map[int32]time.Time // of each job
	noScheduler bool                // at the last check
	scatter     scatter
}

// Alarms lists the problems of a database that accepts rows: background jobs that do not run, scattered
// chunks, and rows that queries do not see. Their text is the same on all nodes. It does not block.
func (db *DB) Alarms() []string { return alarm.Texts(db.AlarmDetails()) }

// AlarmDetails is Alarms with codes and subjects.
func (db *DB) AlarmDetails() []alarm.Alarm {
	db.mu.Lock()
	defer db.mu.Unlock()
	if !db.ready {
		return nil // Health has the cause
	}
	alarms := slices.Concat(db.alarms, db.expiryAlarms)
	if errors.Is(db.health.obstacle, errReadOnly) || sqlState(db.health.refusal.at(time.Now())) == codeDiskFull {
		// The jobs fail for the cause that Health has.
		return slices.DeleteFunc(alarms, func(a alarm.Alarm) bool { return a.Code == alarm.DatabaseJobFailing })
	}
	if db.lag.growing(time.Now()) {
		return append(alarms, db.overloadAlarm(db.layout == layoutHypertable && !db.apache))
	}
	return alarms
}

// checkTimescale updates the alarms now and then. It is the keeper's.
func (db *DB) checkTimescale(now time.Time) {
	if now.Sub(db.monitor.checked) < monitorEvery || !db.limitsKnown() {
		return
	}
	var alarms []alarm.Alarm
	var err error
	if db.Hypertable() {
		err = db.withConn(db.ctx, db.reads, func(ctx context.Context, c *conn, _ string) (err error) {
			alarms, err = db.findAlarms(ctx, c, &db.monitor, now)
			return err
		})
	}
	if passing(err) {
		return // the next tick tries again
	}
	db.monitor.checked = now
	if err != nil {
		alarms = append(alarms, alarm.New(alarm.DatabaseSchedulerDown, "", "database: cannot check TimescaleDB's jobs: "+obs.OneLine(err.Error())))
	}
	db.mu.Lock()
	before := db.alarms
	db.alarms = alarms
	db.mu.Unlock()
	for _, a := range alarms {
		if !slices.Contains(before, a) {
			db.logger.Warn("TimescaleDB needs attention", "err", a.Text)
		}
	}
}

func (db *DB) findAlarms(ctx context.Context, c *conn, m *monitor, now time.Time) (alarms []alarm.Alarm, err error) {
	stranded, err := db.stranded(ctx, c)
	if err != nil {
		return nil, err
	}
	if alarms, err = db.scatterAlarms(ctx, c, &m.scatter, now); err != nil {
		return nil, err
	}
	for _, check := range []func(context.Context, *conn) ([]alarm.Alarm, error){db.layoutAlarms, db.protectionAlarms} {
		more, err := check(ctx, c)
		if err != nil {
			return nil, err
		}
		alarms = append(alarms, more...)
	}
	if err := db.noteConflicts(ctx, c); err != nil {
		return nil, err
	}
	if err := db.readCheckedVersion(ctx, c); err != nil {
		return nil, err
	}
	if db.m.stranded.Set(0); stranded {
		db.m.stranded.Set(1)
		alarms = append(alarms, alarm.New(alarm.DatabaseRowsHidden, "", strandedAlarm))
	}
	db.mu.Lock()
	aggregates := db.aggregates
	db.mu.Unlock()
	rows, err := c.Query(ctx, selectJobs, append([]string{aggregateViews[0].Name, aggregateViews[1].Name}, tableNames[:]...))
	if err != nil {
		return alarms, err
	}
	jobs, err := pgx.CollectRows(rows, pgx.RowToStructByPos[job])
	if err != nil || len(jobs) == 0 && !aggregates { // the Apache edition has no jobs
		return alarms, err
	}
	if blocked, err := superuserAlarms(ctx, c); err != nil || len(blocked) > 0 { // it is the cause of all others
		return append(alarms, blocked...), err
	}
	var scheduler bool
	if err := c.QueryRow(ctx, selectScheduler).Scan(&scheduler); err != nil {
		return alarms, err
	}
	down := !scheduler && m.noScheduler // it starts a moment after the server
	m.noScheduler = !scheduler
	if db.m.schedulerDown.Set(0); down {
		db.m.schedulerDown.Set(1)
		alarms = append(alarms, alarm.New(alarm.DatabaseSchedulerDown, "", schedulerAlarm))
	}
	counts, firstSeen := map[string]float64{}, map[int32]time.Time{}
	for i := range jobs {
		j := &jobs[i]
		if firstSeen[j.ID] = m.firstSeen[j.ID]; firstSeen[j.ID].IsZero() || j.Late != nil || j.Started != nil {
			firstSeen[j.ID] = now
		}
		if paused, err := j.pausedBySluice(ctx, c); err != nil {
			return alarms, err
		} else if paused {
			delete(firstSeen, j.ID)
			continue
		}
		state, text := j.state(now.Sub(firstSeen[j.ID]))
		counts[state]++
		if text != "" && (state != jobOverdue || scheduler) { // else one alarm has the cause of all
			alarms = append(alarms, alarm.New(alarm.DatabaseJobFailing, "job/"+j.Proc+":"+j.Rel, text))
		}
	}
	m.firstSeen = firstSeen
	for _, p := range append(db.policies(history{keepMinutes: true}), ownJobs...) {
		if aggregates && p.on && !slices.ContainsFunc(jobs, func(j job) bool { return j.Proc == p.proc && j.Rel == p.rel }) {
			counts[jobMissing]++
			alarms = append(alarms, alarm.Newf(alarm.DatabaseJobFailing, "job/"+p.proc+":"+p.rel,
				"database: TimescaleDB job %s of %s is missing: run sluice database migrate as the owner of the tables", p.proc, p.rel))
		}
	}
	for _, state := range jobStates {
		db.m.unhealthyJobs.WithLabelValues(state).Set(counts[state])
	}
	return alarms, nil
}
