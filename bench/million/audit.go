package million

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// Audit compares what the cluster has at the end with what the fleet was told.
type Audit struct {
	Sent         int64           `json:"sent"` // messages, each once
	Acknowledged int64           `json:"acknowledged"`
	Resent       int64           `json:"sent_again"`
	Ledger       v1.LedgerCounts `json:"ledger"`
	Stored       []int64         `json:"rows_in_files"` // of each node
	Tables       *Tables         `json:"rows_in_database,omitempty"`
	Wide         *WideTable      `json:"wide_table,omitempty"`

	Devices int   `json:"sampled_devices"`
	Rows    int64 `json:"rows_expected"` // of their acknowledged messages
	Missing int64 `json:"rows_missing"`
	Twice   int64 `json:"rows_twice"`
	Foreign int64 `json:"rows_never_sent"` // a wrong value is one of these, and one that is missing
}

// audit ends the load, and reads the ledger and the rows of the sample.
func (r *run) audit(ctx context.Context) (*Audit, error) {
	r.enter(phaseEnd)
	r.fleet.drain()
	if err := r.await(ctx, "wait for all acknowledgements", func() bool { return r.fleet.running.Load() == 0 }); err != nil {
		return nil, err
	}
	c := r.fleet.count()
	a := &Audit{Sent: c.sent, Acknowledged: c.acked, Resent: r.fleet.resent.Load()}
	if err := r.auditTable(ctx, a); err != nil {
		return nil, err
	}
	if err := r.ask(ctx, "read the ledger", func() error { return r.count(ctx, a) }); err != nil && !errors.Is(err, errUnwritten) {
		return nil, err
	}
	for _, device := range r.fleet.sample(r.cfg.Sample) {
		id := deviceID(r.fleet.seed, device)
		var rows []v1.Reading
		err := r.ask(ctx, "read the rows of "+id, func() (err error) {
			rows, err = r.rows(ctx, id)
			return err
		})
		if err != nil {
			return nil, err
		}
		s := r.fleet.senders[r.fleet.connectionOf(device)]
		a.compare(&s.schedule, r.fleet.start.UnixMicro(), device, s.acked.Load(), rows)
	}
	return a, nil
}

var errUnwritten = errors.New("a node has not written all rows that the ledger reports as flushed")

// count reads the ledger, and the nodes' rows as of that ledger.
func (r *run) count(ctx context.Context, a *Audit) error {
	if r.db != nil {
		return r.countInDatabase(ctx, a)
	}
	before, err := r.clients[0].Ledger(ctx)
	if err != nil {
		return err
	}
	if a.Stored, err = r.stored(ctx); err != nil {
		return err
	}
	after, err := r.clients[0].Ledger(ctx)
	if a.Ledger = after.Totals; err != nil {
		return err
	}
	if before.Totals != after.Totals {
		return errors.New("the ledger keeps changing")
	}
	if slices.Min(a.Stored) < flushedRows(a.Ledger) {
		return errUnwritten
	}
	return nil
}

// flushedRows is how many the ledger says that the store has.
func flushedRows(l v1.LedgerCounts) int64 {
	return int64(l.Flushed)*int64(len(sensors)) - int64(l.Repeats)
}

// ask repeats a question until it is answered.
func (r *run) ask(ctx context.Context, what string, question func() error) error {
	var last error
	if err := r.await(ctx, what, func() bool { last = question(); return last == nil }); err != nil {
		return fmt.Errorf("%w: %w", err, last)
	}
	return nil
}

func (r *run) rows(ctx context.Context, id string) (rows []v1.Reading, _ error) {
	for row, err := range r.clients[0].Readings(ctx, client.ReadingsQuery{Device: id}) {
		if errors.Is(err, v1.ErrNotFound) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// directSampled is the part of the sample that are direct devices, if there are as many: they are few in the fleet.
const directSampled = 10

// sample draws n devices by the seed: one from each of as many equal ranges.
func (s shape) sample(n int) (devices []int) {
	rng := rand.New(rand.NewPCG(s.seed, hash(s.seed, 0, saltSample)))
	draw := func(first, among, n int) {
		for i := range n {
			from, to := i*among/n, (i+1)*among/n
			devices = append(devices, first+from+rng.IntN(to-from))
		}
	}
	n = min(n, s.devices)
	behind := s.devices - s.direct
	direct := max(min(n/directSampled, s.direct), n-behind)
	draw(0, s.direct, direct)
	draw(s.direct, behind, n-direct)
	return devices
}

// compare counts how the rows of a device differ from its messages in the first acked publishes of its connection.
func (a *Audit) compare(c *schedule, start int64, device int, acked int64, rows []v1.Reading) {
	type row struct {
		time   int64
		sensor string
		value  float64
	}
	found := map[row]bool{}
	for round := int64(0); c.publishOf(device, round) < acked; round++ {
		m := c.message(start, device, round)
		for i := range sensors {
			found[row{m.time, sensors[i].name, m.value(i)}] = false
		}
	}
	a.Devices++
	a.Rows += int64(len(found))
	a.Missing += int64(len(found))
	for _, got := range rows {
		key := row{int64(got.Time), got.Sensor, float64(got.Value)}
		switch before, sent := found[key]; {
		case !sent:
			a.Foreign++
		case before:
			a.Twice++
		default:
			found[key] = true
			a.Missing--
		}
	}
}
