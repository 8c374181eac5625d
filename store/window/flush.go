package window

import (
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// Deletion describes the deleted data of a device.
type Deletion struct {
	Index  uint64 // of the entry that deleted the device, or 0
	Ranges telemetry.RangeDeletions
}

// Includes reports whether all rows of the device in a run are deleted. A run lacks the rows that earlier entries have deleted.
func (d Deletion) Includes(run *Run) bool { return d.Index > run.To }

// Flush is a live batch that is too large for memory. A store writes all of it in one transaction.
type Flush struct {
	// Head has the range, the devices and the anomalies, but no rows or changes.
	Head *telemetry.Batch
	Runs Runs
	// Since is the receive time of the oldest row.
	Since time.Time
	// PartRows is the number of rows and changes after which a part ends.
	PartRows int
	// Deleted may be nil if nothing was deleted after the range began.
	Deleted func(device string) Deletion
	// Prepare completes a part before it is written. It passes the duplicates that it removes to Omit.
	Prepare func(part *telemetry.Batch)

	omitted    map[reading]int // only while the feed has consumers
	duplicates int
}

type reading struct {
	device, sensor string
	time, received int64
	value          uint64
}

func readingOf(b *telemetry.Batch, r *telemetry.Row) reading {
	return reading{b.Devices[r.Device], b.Sensors[r.Sensor], r.Time, r.Received, math.Float64bits(r.Value)}
}

func (f *Flush) newBatch(from, to uint64) *telemetry.Batch {
	return &telemetry.Batch{Namespace: f.Head.Namespace, Shard: f.Head.Shard, Term: f.Head.Term, From: from, To: to}
}

// Parts passes the rows and changes to write in batches of consecutive devices, whose memory is reused after write has
// succeeded. A store that retries its transaction calls it again.
func (f *Flush) Parts(write func(*telemetry.Batch) error) error {
	f.duplicates = 0
	if slices.ContainsFunc(f.Runs, func(r *Run) bool { return r.entries != nil }) {
		f.omitted = map[reading]int{}
	}
	m, err := newMerger(f.Runs, f.Deleted)
	if err != nil {
		return err
	}
	previous := &telemetry.Batch{}
	for {
		part := f.newBatch(f.Head.From, f.Head.To)
		part.Rows = previous.Rows[:0]
		part.Changes = previous.Changes[:0]
		if err := m.fill(part, f.PartRows); err != nil || len(part.Rows)+len(part.Changes) == 0 {
			return err
		}
		f.Prepare(part)
		if err := write(part); err != nil {
			return err
		}
		previous = part
	}
}

// Omit notes that a row of a part duplicates an earlier reading.
func (f *Flush) Omit(part *telemetry.Batch, row *telemetry.Row) {
	f.duplicates++
	if f.omitted != nil {
		f.omitted[readingOf(part, row)]++
	}
}

// Duplicates counts the rows that were omitted since Parts was last called.
func (f *Flush) Duplicates() int { return f.duplicates }

// Journal passes the rows to write again, by range of the log and without duplicates, if the feed has consumers. It follows Parts.
func (f *Flush) Journal(write func(*telemetry.Batch) error) error {
	for _, run := range slices.Backward(f.Runs) { // of equal rows, the later ones are the duplicates
		if run.entries == nil {
			continue
		}
		b, err := f.batchOf(run)
		if err != nil {
			return err
		}
		b.Rows = slices.DeleteFunc(b.Rows, func(r telemetry.Row) bool {
			if !r.Again || f.omitted[readingOf(b, &r)] == 0 {
				return false
			}
			f.omitted[readingOf(b, &r)]--
			return true
		})
		if err := write(b); err != nil {
			return err
		}
	}
	return nil
}

func (f *Flush) batchOf(run *Run) (*telemetry.Batch, error) {
	m, err := newMerger(Runs{run}, f.Deleted)
	if err != nil {
		return nil, err
	}
	b := f.newBatch(run.From, run.To)
	b.Rows = make([]telemetry.Row, 0, run.weight)
	if b.Entries, err = run.load([]byte{}, *run.entries); err != nil {
		return nil, err
	}
	return b, m.fill(b, run.weight+1)
}
