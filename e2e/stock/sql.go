package stock

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// instant is a series at a time.
type instant struct {
	series string
	micros int64
}

// inOrder returns the values of each series by time.
func inOrder(rows map[instant][]float64) record {
	r := record{}
	byTime := func(a, b instant) int { return cmp.Compare(a.micros, b.micros) }
	for _, at := range slices.SortedFunc(maps.Keys(rows), byTime) {
		r[at.series] = append(r[at.series], rows[at]...)
	}
	return r
}

// sqlReader polls the table telemetry. It remembers all rows, so those that move to a tier still count, and one whose time
// changes counts twice.
type sqlReader struct {
	url     string
	devices []string

	mu   sync.Mutex
	seen map[instant][]float64
}

// follow polls for at most a twentieth of the time, until stop is called.
func (s *sqlReader) follow() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for took := time.Duration(0); retry.Wait(ctx, time.Second+20*took); {
			began := time.Now()
			_, _ = s.read(ctx) // the database may be down; Check reports a lasting error
			took = time.Since(began)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

func (s *sqlReader) read(ctx context.Context) (record, error) {
	conn, err := pgx.Connect(ctx, s.url)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	rows, err := conn.Query(ctx, `select device_id || '/' || sensor, time, value from telemetry where device_id = any($1)`, s.devices)
	if err != nil {
		return nil, err
	}
	var (
		series string
		at     time.Time
		value  float64
	)
	current := map[instant][]float64{}
	_, err = pgx.ForEachRow(rows, []any{&series, &at, &value}, func() error {
		key := instant{series, at.UnixMicro()}
		current[key] = append(current[key], value)
		return nil
	})
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.Copy(s.seen, current)
	return inOrder(s.seen), nil
}
