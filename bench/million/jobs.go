package million

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/sluice-iot/sluice/bench/report"
)

// A run is too short for its own chunks to become due. With TimescaleDB, it therefore adds some past hours, which the
// scheduled jobs aggregate, compress and merge under load while a client reads them.

const (
	// pastReadings is the number of readings of a past device: four sensors, every 10 s for three hours.
	pastReadings = 4 * 360 * 3
	// fleetPerPastDevice gives the jobs about as many readings as one message of every device has.
	fleetPerPastDevice = 1000
	// pastEnd lies between the past hours and the readings of the fleet.
	pastEnd = "now() - interval '7 days'"

	insertPast = `do $$ declare day timestamptz := date_bin('24 hours', now(), 'epoch') - interval '216 hours'; begin
		perform sluice_create_chunk('telemetry', us, us + 3600000000)
		from generate_series(0, 2) h, lateral (select (extract(epoch from day)::bigint + 3600 * h) * 1000000) c(us);
		commit; -- the creation of a chunk blocks that of others
		insert into telemetry select t, 'past-' || d, s, floor(random() * 100) / 10, 0, t, 0
		from generate_series(day, day + interval '10790 seconds', '10 seconds') t, generate_series(0, %d) d, unnest('{a, b, c, d}'::text[]) s;
		perform set_config('search_path', current_schema() || ', ' || extnamespace::regnamespace, true) from pg_extension where extname = 'timescaledb';
		perform alter_job(job_id, next_start => now()) from timescaledb_information.jobs
		where proc_schema = current_schema() and proc_name = 'sluice_compress'
			or hypertable_schema = current_schema() and hypertable_name = 'telemetry_1h' and proc_name ~ 'refresh';
		end $$`
	// selectDevices has no period, so it locks every chunk.
	selectDevices = "select count(*) filter (where device_id = 'past-0') from telemetry where device_id in ('past-0', '%s')"
	selectPast    = "select count(*), bool_and(compressed) from sluice_chunks() where name = 'telemetry' and upper(period) < " + pastEnd
	// Jobs may yield to a lock, and end with the server.
	selectJobErrors = `select coalesce(string_agg(distinct proc_name || ': ' || err_message, '; '), '') from timescaledb_information.job_errors
		where job_id >= 1000 and sqlerrcode <> '55P03' and sqlerrcode !~ '^57'`
)

// Jobs describes TimescaleDB's jobs and a SQL reader, from the steady phase to the end of the faults.
type Jobs struct {
	Queries      int     `json:"queries"`
	Failed       int     `json:"failed_queries"` // with an error or a wrong answer, except while the server restarted
	FirstFailure string  `json:"first_failure,omitempty"`
	Slowest      float64 `json:"slowest_query_s"`
	PastChunks   int     `json:"past_chunks"` // 1 after their merge
	Compressed   bool    `json:"past_compressed"`
	Errors       string  `json:"job_errors,omitempty"`
}

// jobsReader is the SQL client. result belongs to its goroutine until stop returns.
type jobsReader struct {
	result Jobs
	stop   func()
}

// startJobs adds the past hours and starts the reader, if the database has jobs.
func (r *run) startJobs(ctx context.Context) error {
	if r.db == nil || r.cfg.WithoutJobs {
		return nil
	}
	var hasJobs bool
	if err := r.db.query(ctx, "select to_regproc('sluice_merge_chunks') is not null", &hasJobs); err != nil || !hasJobs {
		return err
	}
	err := r.db.with(ctx, func(conn *pgx.Conn) error {
		if _, err := conn.Exec(ctx, "set lock_timeout = 0"); err != nil {
			return err
		}
		_, err := conn.Exec(ctx, fmt.Sprintf(insertPast, r.fleet.devices/fleetPerPastDevice))
		return err
	})
	if err != nil {
		return fmt.Errorf("add past hours for the jobs: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	r.reader = &jobsReader{stop: func() {
		cancel()
		wg.Wait()
	}}
	wg.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			began := time.Now()
			var count int
			err := r.db.query(ctx, fmt.Sprintf(selectDevices, deviceID(r.fleet.seed, i%r.fleet.devices)), &count)
			r.reader.result.note(count, err, time.Since(began))
			_ = sleep(ctx, time.Until(began.Add(time.Second))) // the loop checks the context
		}
	})
	return nil
}

// note counts a query, unless the server was down.
func (j *Jobs) note(count int, err error, took time.Duration) {
	var refused *pgconn.PgError
	if err != nil && (!errors.As(err, &refused) || strings.HasPrefix(refused.Code, "57P")) {
		return
	}
	j.Queries++
	j.Slowest = max(j.Slowest, took.Seconds())
	if err == nil && count != pastReadings {
		err = fmt.Errorf("%d readings instead of %d", count, pastReadings)
	}
	if err == nil {
		return
	}
	if j.Failed == 0 {
		j.FirstFailure = err.Error()
	}
	j.Failed++
}

// finishJobs waits for the compression of the past hours, and stops the reader. The result is nil if there is none.
func (r *run) finishJobs(ctx context.Context) (*Jobs, error) {
	if r.reader == nil {
		return nil, nil
	}
	var chunks int
	var compressed bool
	err := r.ask(ctx, "wait for the database's jobs", func() error {
		if err := r.db.query(ctx, selectPast, &chunks, &compressed); err != nil || compressed {
			return err
		}
		return errors.New("the past hours are not compressed")
	})
	r.reader.stop()
	j := &r.reader.result
	j.PastChunks = chunks
	j.Compressed = compressed
	return j, errors.Join(err, r.db.query(ctx, selectJobErrors, &j.Errors))
}

func (j *Jobs) check() report.Check {
	detail := fmt.Sprintf("%d of %d queries failed, and the slowest took %.1f s; chunks of the three past hours: %d", j.Failed, j.Queries, j.Slowest, j.PastChunks)
	for _, problem := range []string{j.FirstFailure, j.Errors} {
		if problem != "" {
			detail += "; " + problem
		}
	}
	return report.Check{
		Name:   "Jobs and a SQL reader do not disturb each other",
		Passed: j.Queries > 0 && j.Failed == 0 && j.Compressed && j.Errors == "",
		Detail: detail,
	}
}
