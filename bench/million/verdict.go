package million

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/shard/flush"
)

// judge gives the verdict; stopped is why the run did not reach its end, or nil.
func (r *Result) judge(stopped error) {
	complete := report.Check{Name: "The run completes", Passed: true, Detail: fmt.Sprintf("faults after which the fleet caught up: %d", len(r.Recoveries))}
	if stopped != nil {
		complete.Passed, complete.Detail = false, strings.ReplaceAll(stopped.Error(), "\n", "; ")
	}
	r.Checks = report.Checks{complete}
	if r.Audit != nil {
		r.Checks = append(r.Checks, r.Audit.checks()...)
		if t := r.Audit.Tables; t != nil {
			r.Checks = append(r.Checks, t.check())
		}
		if t := r.Audit.Wide; t != nil {
			r.Checks = append(r.Checks, t.check(r.Audit.Acknowledged))
		}
	}
	if r.Jobs != nil {
		r.Checks = append(r.Checks, r.Jobs.check())
	}
	if r.Steady != nil {
		steady := slices.DeleteFunc(slices.Clone(r.Series), func(s Second) bool { return s.Phase != phaseSteady })
		r.Checks = append(r.Checks, checkLateness(steady), checkBacklog(steady, r.Config.sawtooth()))
	}
	r.Checks = append(r.Checks, report.Check{
		Name: "Memory stays within its bound", Passed: float64(r.MemoryPeak) <= r.Config.MemoryGiB*gib,
		Detail: fmt.Sprintf("%s resident in all nodes at the peak; the bound is %v GiB", size(r.MemoryPeak), r.Config.MemoryGiB),
	})
}

// checks count in readings, because the ledger finds a repeat that comes very late reading by reading.
func (a *Audit) checks() report.Checks {
	const each = int64(len(sensors))
	held, want := int64(a.Ledger.Applied)*each-int64(a.Ledger.Repeats), a.Acknowledged*each
	least, most, stored := a.storedRows()
	ledger := fmt.Sprintf("%d readings were acknowledged and the ledger has %d, %d of them flushed; %s", want, held, flushedRows(a.Ledger), stored)
	return report.Checks{
		{
			Name: "Nothing is lost", Passed: held >= want && least >= flushedRows(a.Ledger) && a.Missing == 0 && a.Rows > 0,
			Detail: fmt.Sprintf("%s; %d of the %d rows of %d sampled devices are missing", ledger, a.Missing, a.Rows, a.Devices),
		},
		{
			Name: "Nothing is stored twice", Passed: held <= want && most <= flushedRows(a.Ledger) && a.Twice == 0 && a.Foreign == 0,
			Detail: fmt.Sprintf("%s; %d messages were resent, %d detected as duplicates; the sample has %d duplicate rows and %d that were never sent", ledger, a.Resent, a.Ledger.Duplicate, a.Twice, a.Foreign),
		},
	}
}

// storedRows returns the row counts of the smallest and the largest copy of the store.
func (a *Audit) storedRows() (least, most int64, description string) {
	if t := a.Tables; t != nil {
		return t.Readings, t.Readings, fmt.Sprintf("the database has %d", t.Readings)
	}
	least, most = slices.Min(a.Stored), slices.Max(a.Stored)
	return least, most, fmt.Sprintf("each node's files have %d to %d", least, most)
}

func (t *Tables) check() report.Check {
	return report.Check{
		Name: "The database has every device and attribute change", Passed: t.Devices == t.DevicesExpected && t.Changes == t.ChangesExpected,
		Detail: fmt.Sprintf("%d of %d devices, %d of %d changes", t.Devices, t.DevicesExpected, t.Changes, t.ChangesExpected),
	}
}

// thirds returns the known values of the first and of the last third of the series.
func thirds(series []Second, value func(Second) float64) (first, last []float64) {
	n := (len(series) + 2) / 3
	known := func(part []Second) (values []float64) {
		for _, s := range part {
			if v := value(s); v >= 0 {
				values = append(values, v)
			}
		}
		return values
	}
	return known(series[:n]), known(series[len(series)-n:])
}

// checkLateness passes if the fleet is not behind for most of the last third: a stall that is made up for is in the
// latency, and what is not made up for stays.
func checkLateness(steady []Second) report.Check {
	c := report.Check{Name: "Device queues do not grow", Detail: "no sample in the steady phase"}
	if _, last := thirds(steady, func(s Second) float64 { return s.Lateness }); len(last) > 0 {
		slices.Sort(last)
		median := last[len(last)/2]
		c.Passed = median <= latenessMax.Seconds()
		c.Detail = fmt.Sprintf("the oldest unacknowledged message was %.2f s old at the median of the last third of the steady phase; the bound is %v", median, latenessMax)
	}
	return c
}

// sawtooth is how many messages wait for the store without anything being wrong: with files, one flush of every shard.
func (c *Config) sawtooth() float64 {
	if c.Database != "" {
		return c.shape().rate() * (databaseLag + c.BatchWindow/10).Seconds() // shards take turns, so only a few are being written
	}
	shards := int(c.Shards)
	return float64(shards * flush.RowsOfFile(c.Devices/shards) / len(sensors))
}

// checkBacklog passes if the unflushed messages grow by no more than the height of their sawtooth.
func checkBacklog(steady []Second, sawtooth float64) report.Check {
	c := report.Check{Name: "The unflushed backlog does not grow", Detail: "a node was unreachable for a third of the steady phase"}
	if first, last := thirds(steady, func(s Second) float64 { return float64(s.Backlog) }); len(first) > 0 && len(last) > 0 {
		c.Passed = mean(last)-mean(first) <= sawtooth
		c.Detail = fmt.Sprintf("%.0f messages were unflushed on average in the first third of the steady phase and %.0f in the last; they may grow by %.0f", mean(first), mean(last), sawtooth)
	}
	return c
}

func mean(values []float64) (sum float64) {
	for _, v := range values {
		sum += v
	}
	return sum / float64(len(values))
}
