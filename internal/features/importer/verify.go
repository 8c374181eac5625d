package importer

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// Store reads the cluster's store. An acknowledgement does not prove that a reading was added: it is also given for a
// duplicate, and for a row that the database rejects later. The methods may block, and are called concurrently.
type Store interface {
	// Readings yields the readings of devices in [from, to) by device and time, and nothing for an unknown device.
	Readings(ctx context.Context, devices []string, from, to time.Time) iter.Seq2[StoredReading, error]
	// Settle waits until the store can no longer reject the readings acknowledged so far.
	Settle(ctx context.Context) error
	// MayExpire reports whether retention may have removed a reading, or replaced it by a rollup. It does not block.
	MayExpire(sensor string, at time.Time) bool
	// Export visits the readings of devices in [from, to) until visit returns false. It is cheaper than Readings for many of them,
	// but may fail or omit some, which are then queried.
	Export(ctx context.Context, devices []string, from, to time.Time, visit func(StoredReading) bool) error
}

// StoredReading is a reading of one device.
type StoredReading struct {
	Device string
	Micros int64
	Key    telemetry.Key
	Value  float64
}

// Verification counts the distinct readings of an input by their presence in the store before and after the import.
type Verification struct {
	Stored   int64 `json:"stored"`   // present only afterwards
	Present  int64 `json:"present"`  // present before, including those from an interrupted run
	Found    int64 `json:"found"`    // present afterwards, and not looked up before, as with a pipe
	Rejected int64 `json:"rejected"` // absent, in quarantined or refused messages
	Expired  int64 `json:"expired"`  // absent, and old enough for retention
	Missing  int64 `json:"missing"`  // absent although acknowledged
	Skipped  int64 `json:"skipped"`  // not looked up: without a timestamp, or beyond pipeReadingsMax
}

// Add adds the counts of another input.
func (v *Verification) Add(other Verification) {
	v.Stored += other.Stored
	v.Present += other.Present
	v.Found += other.Found
	v.Rejected += other.Rejected
	v.Expired += other.Expired
	v.Missing += other.Missing
	v.Skipped += other.Skipped
}

// Gap describes readings of one device that are not in the store.
type Gap struct {
	Device           string
	Readings         int64
	Earliest, Latest time.Time
}

// gapsMax gaps fit on a screen.
const gapsMax = 20

// unverified is the point in the input from which readings have not been found in the store yet.
type unverified struct {
	Line             int64 `json:"line"`
	Offset           int64 `json:"offset"`
	RejectedReadings int64 `json:"rejected_readings"` // up to Line
}

// pipeReadingsMax bounds the temporary files for a pipe, which may never end, to about 1 GB.
const pipeReadingsMax = 25_000_000

// takeInventory lists the readings of a file. Those of a pipe are listed as they are sent.
func (r *run) takeInventory(ctx context.Context) error {
	if r.state.Unverified == nil {
		r.state.Unverified = &unverified{Line: r.state.Line, Offset: r.state.Offset, RejectedReadings: r.state.Counts.RejectedReadings}
	}
	r.inventory = newInventory(r.cfg.Store)
	if !r.src.Rereadable() {
		r.inventory.limit = pipeReadingsMax
		return nil
	}
	defer r.im.verifying()()
	from := *r.state.Unverified
	if r.cfg.KeepRepeats { // times depend on the rows before
		from = unverified{}
	}
	rows, err := r.src.RowsFrom(from.Line, from.Offset)
	if err != nil {
		return err
	}
	defer rows.Close()
	m := newMaker(ctx, r.cfg, r.src, rows)
	r.existing.continueIn(m)
	for more := true; more && ctx.Err() == nil; {
		var c chunk
		c, more = m.chunk() // the transfer reports a read error when it gets there
		for i := range c.items {
			if c.items[i].last > r.state.Unverified.Line {
				r.inventory.add(&c.items[i])
			}
		}
	}
	// If this lookup fails, the import proceeds and counts its readings as Found.
	if before, err := r.inventory.lookUp(ctx); err == nil {
		r.before = &before
	}
	if ctx.Err() != nil {
		return fmt.Errorf("%w before it began", ErrInterrupted)
	}
	return nil
}

// verify looks the readings up after the transfer. Until none is missing, each later run repeats the lookup.
func (r *run) verify(ctx context.Context, sum *Summary) error {
	defer r.im.verifying()()
	var v Verification
	err := r.cfg.Store.Settle(ctx)
	if err == nil {
		v, err = r.inventory.lookUp(ctx)
	}
	if ctx.Err() != nil {
		return fmt.Errorf("%w during verification", ErrInterrupted)
	}
	if sum.VerifyErr = err; err != nil {
		return nil
	}
	if r.before != nil {
		v.Present = min(v.Found, r.before.Found)
		v.Stored = v.Found - v.Present
		v.Found = 0
	}
	v.Rejected = min(v.Missing, r.ledger.counts.RejectedReadings-r.state.Unverified.RejectedReadings)
	v.Missing -= v.Rejected
	sum.Verified = &v
	if v.Missing > 0 {
		sum.Gaps = r.inventory.gaps
		return nil
	}
	r.state.Unverified = nil
	return r.store(true)
}

// verifying sets Progress.Verifying until done is called.
func (im *Importer) verifying() (done func()) {
	im.lookup.Store(true)
	return func() { im.lookup.Store(false) }
}
