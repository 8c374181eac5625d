package million

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/bench/usage"
)

// BareCopy is the baseline of a run with a database: more readings of the same fleet, copied into the same table in the order
// of their arrival, by one connection and after the nodes have stopped.
type BareCopy struct {
	Rows int64   `json:"rows"`
	Rate float64 `json:"rows_per_second"`
	// The others are absent unless the server runs on this machine.
	ServerCPU float64 `json:"server_cpu_us_per_row,omitempty"`
	// Ratio is Sluice's readings per second of server CPU time, over those of the baseline.
	Ratio float64 `json:"sluice_over_bare,omitempty"`
}

const (
	bareMessagesMin = 25_000 // one transaction, as large as Sluice's largest
	bareMessagesMax = 1_000_000
)

// databaseWork is the progress of the database at one moment.
type databaseWork struct {
	cpu  time.Duration
	rows int64
}

func (r *run) databaseWork(ctx context.Context) (w databaseWork, err error) {
	if r.db == nil {
		return w, nil
	}
	err = r.ask(ctx, "measure the database", func() error {
		return r.db.with(ctx, func(conn *pgx.Conn) error {
			ledger, err := r.clients[0].Ledger(ctx)
			w = databaseWork{usage.ServerCPU(conn), flushedRows(ledger.Totals)}
			return err
		})
	})
	return w, err
}

// bareCopy measures the baseline with one more message of each device, within the bounds above.
func (d *database) bareCopy(ctx context.Context, s shape, steady *Steady) (*BareCopy, error) {
	b := &BareCopy{}
	err := d.with(ctx, func(conn *pgx.Conn) error {
		columns := []string{"time", "device_id", "sensor", "value", "score", "received", "quality"}
		cpu, began := usage.ServerCPU(conn), time.Now()
		for first := 0; first < min(s.devices, bareMessagesMax); first += bareMessagesMin {
			n, err := conn.CopyFrom(ctx, pgx.Identifier{"telemetry"}, columns, s.bareRows(began, first))
			if err != nil {
				return err
			}
			b.Rows += n
		}
		b.Rate = float64(b.Rows) / time.Since(began).Seconds()
		b.ServerCPU = (usage.ServerCPU(conn) - cpu).Seconds() * 1e6 / float64(b.Rows)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("measure a bare COPY: %w", err)
	}
	if steady.DatabaseCPU > 0 {
		b.Ratio = b.ServerCPU / steady.DatabaseCPU
	}
	return b, nil
}

// bareRows generates the rows of one transaction, from a message number on.
func (s shape) bareRows(start time.Time, first int) pgx.CopyFromSource {
	row := []any{nil, nil, nil, nil, float32(0), nil, int16(0)}
	var m message
	return pgx.CopyFromSlice(bareMessagesMin*len(sensors), func(i int) ([]any, error) {
		n, sensor := first+i/len(sensors), i%len(sensors)
		if sensor == 0 {
			m = measure(s.seed, n%s.devices, int64(n/s.devices))
			row[0], row[1] = start.Add(time.Duration(n)*time.Microsecond), deviceID(s.seed, n%s.devices)
			row[5] = row[0]
		}
		row[2], row[3] = sensors[sensor].name, m.value(sensor)
		return row, nil
	})
}
