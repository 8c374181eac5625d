package model

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	parquetgo "github.com/parquet-go/parquet-go"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/store/bucket"
	"github.com/sluice-iot/sluice/store/tier"
)

// tierEnviron moves readings to the bucket within seconds.
func (r *run) tierEnviron() []string {
	if !r.plan.Tier {
		return nil
	}
	bucketURL, name := path.Split(r.cfg.Bucket)
	environ := []string{
		"SLUICE_STORE_LOCAL_RETENTION=1s", "SLUICE_BUCKET_ENDPOINT=" + bucketURL, "SLUICE_BUCKET_NAME=" + name,
		"SLUICE_BUCKET_REGION=us-east-1", "SLUICE_BUCKET_ACCESS_KEY=key", "SLUICE_BUCKET_SECRET_KEY=secret",
	}
	if r.erasesTier {
		environ = append(environ, "SLUICE_ARCHIVE_ERASE_AFTER=0s")
	}
	return environ
}

// mayRewind reports whether a plan can return to a checkpoint. That undoes a deletion only until it has reached the bucket.
func (p Plan) mayRewind() bool {
	return p.Draw > 0 || slices.ContainsFunc(p.Steps, func(s Step) bool { return actionNamed(s.Action).class == rewinds })
}

// age publishes readings from three weeks ago, and waits until they have left the nodes or the database.
func (r *run) age(ctx context.Context, _ int) error {
	p, err := r.newPublisher(r.anyNode().MQTT)
	if err != nil {
		return err
	}
	defer p.Close()
	var messages []message
	at := time.Now().AddDate(0, 0, -21)
	for _, d := range devices {
		for i := int64(0); i < 150 && !r.everDeleted[d]; i++ {
			messages = append(messages, message{readingKey(readingKind, d, at.UnixMicro()+i, "old", float64(r.unique()))})
		}
	}
	if err := errors.Join(r.publish(ctx, p, messages, true), r.waitFlushed(ctx)); err != nil {
		return err
	}
	if r.postgres {
		return r.callAttended(ctx, func(ctx context.Context, _ *client.Client) error {
			return r.exec(ctx, "do $$ begin assert not exists (select from telemetry where sensor = 'old'), 'old readings remain'; end $$")
		})
	}
	return r.awaitEviction(ctx)
}

// awaitEviction waits until every member has a new record of evicted files.
func (r *run) awaitEviction(ctx context.Context) error {
	began := time.Now()
	isNew := func(name string) bool {
		info, err := os.Stat(name)
		return err == nil && info.ModTime().After(began)
	}
	return r.waitStatus(ctx, func(context.Context, *v1.Status) error {
		for _, n := range r.members() {
			shards, _ := filepath.Glob(n.Data + "/store/shard-*")
			if records, _ := filepath.Glob(n.Data + "/store/*/*.expired"); len(shards) > 0 && !slices.ContainsFunc(records, isNew) {
				return fmt.Errorf("%s has evicted no files", n.ID)
			}
		}
		return nil
	})
}

// sqlWithTier is sql with a temporary table telemetry that also has the tiered readings.
func (r *run) sqlWithTier(ctx context.Context, do func(*pgx.Conn) error) error {
	return r.sql(ctx, func(conn *pgx.Conn) error {
		if r.plan.Tier {
			if err := r.loadTier(ctx, conn); err != nil {
				return fmt.Errorf("read the tier: %w", err)
			}
		}
		return do(conn)
	})
}

// mergeTier hides deleted rows, counts those in both places once, and expands rollups to their number of rows.
const mergeTier = `delete from tiered t using sluice_tier_deleted, json_to_record(deletion::json) d(device_id text, sensor text, "from" bigint, "to" bigint, received bigint)
		where t.device_id = d.device_id and d.sensor in ('', t.sensor) and t.time >= d.from and t.time < d.to and t.received <= d.received;
	insert into telemetry select timestamptz 'epoch' + time * interval '1 microsecond', device_id, split_part(sensor, chr(30), 1), value
		from tiered, generate_series(1, case split_part(sensor, chr(30), 2) when 'hourly_count' then value::int when 'hourly_sum' then 0
			when 'hourly_span' then 0 when 'hourly_mean' then 0 when 'hourly_mark' then 0 else 1 end)
		except all select time, device_id, sensor, value from telemetry`

func (r *run) loadTier(ctx context.Context, conn *pgx.Conn) error {
	_, err := conn.Exec(ctx, `create temporary table telemetry as table telemetry;
		create temporary table tiered (time bigint, device_id text collate "C", sensor text collate "C", value float8, received bigint)`)
	if err != nil {
		return err
	}
	var catalog *tier.Catalog
	var data []byte
	changes, _ := conn.Query(ctx, "select data from sluice_tier order by position") // ForEachRow returns the error
	_, err = pgx.ForEachRow(changes, []any{&data}, func() (err error) {
		if catalog == nil {
			catalog = tier.ReadCatalog(wire.NewReader(data))
		} else {
			catalog, err = catalog.ApplyEncoded(data)
		}
		return err
	})
	for i := 0; err == nil && catalog != nil && i < len(catalog.Objects); i++ {
		err = r.loadObject(ctx, conn, catalog.Objects[i].Key())
	}
	if err == nil {
		_, err = conn.Exec(ctx, mergeTier)
	}
	return err
}

func (r *run) loadObject(ctx context.Context, conn *pgx.Conn, key string) error {
	endpoint, name := path.Split(r.cfg.Bucket)
	objects, err := bucket.New(bucket.Config{Endpoint: endpoint, Bucket: name, Region: "us-east-1", AccessKey: "key", SecretKey: "secret"})
	if err != nil {
		return err
	}
	defer objects.Close()
	var file bytes.Buffer
	if err := objects.Get(ctx, key, &file); err != nil {
		return err
	}
	rows, err := parquetgo.Read[struct {
		Time     int64   `parquet:"time,timestamp(microsecond)"`
		Device   string  `parquet:"device_id"`
		Sensor   string  `parquet:"sensor"`
		Value    float64 `parquet:"value"`
		Received int64   `parquet:"received,timestamp(microsecond)"`
	}](bytes.NewReader(file.Bytes()), int64(file.Len()))
	if err != nil {
		return err
	}
	_, err = conn.CopyFrom(ctx, pgx.Identifier{"tiered"}, []string{"time", "device_id", "sensor", "value", "received"},
		pgx.CopyFromSlice(len(rows), func(i int) ([]any, error) {
			return []any{rows[i].Time, rows[i].Device, rows[i].Sensor, rows[i].Value, rows[i].Received}, nil
		}))
	return err
}
