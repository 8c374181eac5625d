package million

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/report"
)

// tableLagMax allows for the interval of the writes, and for the query that finds the last row.
const tableLagMax = 15 * time.Second

// WideTable describes the table of a run with --table after the load.
type WideTable struct {
	Rows   int64   `json:"rows"`
	Lag    float64 `json:"lag_s"` // from the last acknowledgement to the last row
	Sample *Audit  `json:"sample"`
}

func openTable(ctx context.Context, url string) (*database, error) {
	conn, err := bench.ConnectEmpty(ctx, url)
	if err != nil {
		return nil, err
	}
	return &database{url: url}, conn.Close(ctx)
}

func (r *run) declareTable(ctx context.Context) error {
	if r.table == nil {
		return nil
	}
	spec, err := json.Marshal(map[string]any{"url": map[string]string{"value": r.table.url}})
	if err == nil {
		_, err = r.clients[0].Apply(ctx, v1.ApplyRequest{Settings: []v1.Setting{{SettingID: v1.SettingID{Kind: "table", Name: "fleet"}, Spec: spec}}})
	}
	return err
}

// auditTable waits for the rows of all acknowledged messages, and compares those of the sample.
func (r *run) auditTable(ctx context.Context, a *Audit) error {
	if r.table == nil {
		return nil
	}
	began := time.Now()
	t := &WideTable{Sample: &Audit{}}
	a.Wide = t
	err := r.ask(ctx, "wait for the rows of the table", func() error {
		t.Lag = time.Since(began).Seconds()
		if err := r.table.query(ctx, "select count(*) from fleet", &t.Rows); err != nil || t.Rows >= a.Acknowledged {
			return err
		}
		return cmp.Or(sleep(ctx, time.Second), fmt.Errorf("it has %d of %d", t.Rows, a.Acknowledged))
	})
	if err != nil {
		return err
	}
	return r.table.with(ctx, func(conn *pgx.Conn) error {
		const cells = `select time, key, value::float8 from fleet f, jsonb_each_text(to_jsonb(f) - 'time' - 'device_id') where device_id = $1 and value is not null`
		for _, device := range r.fleet.sample(r.cfg.Sample) {
			rows, _ := conn.Query(ctx, cells, deviceID(r.fleet.seed, device)) // CollectRows returns the error
			readings, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (x v1.Reading, _ error) {
				var at time.Time
				var value float64
				err := row.Scan(&at, &x.Sensor, &value)
				x.Time = v1.Time(at.UnixMicro())
				x.Value = v1.Float(value)
				return x, err
			})
			if err != nil {
				return err
			}
			s := r.fleet.senders[r.fleet.connectionOf(device)]
			t.Sample.compare(&s.schedule, r.fleet.start.UnixMicro(), device, s.acked.Load(), readings)
		}
		return nil
	})
}

func (t *WideTable) check(acknowledged int64) report.Check {
	s := t.Sample
	return report.Check{
		Name:   "The wide table keeps up, and has each message once",
		Passed: t.Rows == acknowledged && s.Missing+s.Twice+s.Foreign == 0 && t.Lag <= tableLagMax.Seconds(),
		Detail: fmt.Sprintf("%s rows of %s messages after %.0f s; in %d sampled devices, %d values are missing, %d doubled and %d wrong",
			report.Count(t.Rows), report.Count(acknowledged), t.Lag, s.Devices, s.Missing, s.Twice, s.Foreign),
	}
}
