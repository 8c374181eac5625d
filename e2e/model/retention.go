package model

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// A retention rule expires agedSensor, except in keptGroup. An item is an hour of one device with a reading every minute. It
// must count 60 readings, whether as rows or as a rollup, and in keptGroup they must be rows.
const (
	agedKind   = "aged hour"
	agedSensor = "aged"
	keptGroup  = "kept"
	// agedHours exceed the deduplication window, so that the stores have to find the repeats.
	agedHours = 20
)

var agedSince = time.Now().Truncate(time.Hour).AddDate(0, 0, -40)

func expiringDevice(n int) string { return "expiring-" + strconv.Itoa(n) }
func keptDevice(n int) string     { return "kept-" + strconv.Itoa(n) }

func agedKey(device string, hour int64) key {
	return key{agedKind, device, strconv.FormatInt(hour, 10)}
}

// addAged treats an incomplete hour as absent, which only an alarm permits.
func addAged(device string, hour int64, count uint64, into observed) {
	if count == 60 {
		into.add(agedKey(device, hour), present)
	} else if count > 60 {
		into.add(agedKey(device, hour), fmt.Sprint(count, " readings"))
	}
}

// expire adds a device whose old readings expire and are then sent again, and one whose group keeps them.
func (r *run) expire(ctx context.Context, _ int) error {
	n := r.expiries
	r.expiries++
	if err := r.callAttended(ctx, r.reviewRetention); err != nil {
		return err
	}
	if err := r.publishAged(ctx, keptDevice(n), 1); err != nil {
		return err
	}
	if n%2 == 0 { // a slip: until the next review, only the grace period keeps these readings
		err := r.callAttended(ctx, func(ctx context.Context, cl *client.Client) error {
			_, err := cl.RemoveFromGroup(ctx, keptGroup, keptDevice(n))
			return err
		})
		if err != nil {
			return err
		}
	}
	if err := r.publishAged(ctx, expiringDevice(n), agedHours); err != nil {
		return err
	}
	if err := r.pauseLoad(); err != nil {
		return err
	}
	err := r.callAttended(ctx, func(ctx context.Context, cl *client.Client) error {
		left := 0
		err := errors.Join(r.releaseFiles(ctx, cl), each(cl.Readings(ctx, client.ReadingsQuery{Device: expiringDevice(n)}), func(v1.Reading) { left++ }))
		if err == nil && left > 0 {
			err = fmt.Errorf("%d readings have not expired", left)
		}
		if err == nil && !r.postgres {
			err = cl.SeekFeedConsumer(ctx, replayName, v1.FeedEarliest)
		}
		return err
	})
	if err != nil {
		return err
	}
	return r.publishAged(ctx, expiringDevice(n), agedHours)
}

// reviewRetention brings the groups and rules up to date and resumes them, as an operator does after a restore.
func (r *run) reviewRetention(ctx context.Context, cl *client.Client) error {
	if err := r.restoreGroup(ctx, cl); err != nil {
		return err
	}
	for _, rule := range []v1.RetentionRule{{Group: keptGroup, Keep: "forever"}, {Sensor: agedSensor, Keep: "30d"}} {
		if _, err := cl.SetRetention(ctx, rule, client.RetentionOptions{Confirm: true}); err != nil {
			return err
		}
	}
	_, err := cl.ResumeRetention(ctx, true)
	return err
}

func (r *run) restoreGroup(ctx context.Context, cl *client.Client) (err error) {
	for n := 0; n < r.expiries && err == nil; n++ {
		_, err = cl.AddToGroup(ctx, keptGroup, keptDevice(n))
	}
	return err
}

// releaseFiles moves the run's consumers to the end of the feed, because the embedded store keeps unread readings.
func (r *run) releaseFiles(ctx context.Context, cl *client.Client) error {
	if r.postgres {
		return nil
	}
	if err := r.checkFollower(ctx, cl); err != nil {
		return err
	}
	return errors.Join(cl.CommitFeed(ctx, followerName, r.follower.cursor), cl.SeekFeedConsumer(ctx, replayName, v1.FeedLatest))
}

func (r *run) publishAged(ctx context.Context, device string, hours int) error {
	var lines []byte
	var keys []key
	for minute := range 60 * hours {
		at := agedSince.Add(time.Duration(minute) * time.Minute)
		lines = fmt.Appendf(lines, `{"device_id":%q,"timestamp":%d,"backfill":true,"sensors":{%q:%d}}`+"\n", device, at.Unix(), agedSensor, minute%7)
		if minute%60 == 0 {
			keys = append(keys, agedKey(device, at.UnixMicro()))
		}
	}
	return r.setAll(ctx, keys, present, func(ctx context.Context, cl *client.Client) error {
		_, err := cl.Publish(ctx, lines, "")
		return err
	})
}

func (r *run) readAged(ctx context.Context, cl *client.Client, into observed) error {
	for n := range r.expiries {
		var rows uint64
		if err := each(cl.Readings(ctx, client.ReadingsQuery{Device: keptDevice(n)}), func(v1.Reading) { rows++ }); err != nil {
			return err
		}
		addAged(keptDevice(n), agedSince.UnixMicro(), rows, into)
		err := each(cl.Buckets(ctx, client.ReadingsQuery{Device: expiringDevice(n), Step: time.Hour}), func(b v1.Bucket) {
			addAged(expiringDevice(n), int64(b.Time), *b.Count, into)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func selectAged(ctx context.Context, conn *pgx.Conn, into observed) error {
	var (
		device string
		hour   time.Time
		count  uint64
		exists bool
	)
	if err := conn.QueryRow(ctx, "select to_regclass('telemetry_rollups') is not null").Scan(&exists); err != nil || !exists {
		return err // older releases lack the table
	}
	rows, _ := conn.Query(ctx, `select device_id, date_trunc('hour', time, 'UTC'), sum(count)::bigint from (
		select device_id, time, 1 as count from telemetry where sensor = $1
		union all select device_id, time, count from telemetry_rollups) r group by 1, 2`, agedSensor) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, []any{&device, &hour, &count}, func() error {
		addAged(device, hour.UnixMicro(), count, into)
		return nil
	})
	return err
}
