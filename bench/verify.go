package bench

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// Tally counts messages as their publishers saw them; one that was sent again counts once.
type Tally struct{ Sent, Acked uint64 }

// Add counts the messages of a run, which may have failed to begin.
func (t *Tally) Add(r *Result) {
	if r != nil {
		t.Sent += r.Published * uint64(r.load.Readings)
		t.Acked += r.Acked * uint64(r.load.Readings)
	}
}

// Answered is the check that no publish went without its acknowledgement.
func (t Tally) Answered() report.Check {
	return report.Check{Name: "Every message is acknowledged", Passed: t.Acked == t.Sent && t.Acked > 0,
		Detail: fmt.Sprintf("%s sent, %s acknowledged", report.Count(t.Sent), report.Count(t.Acked))}
}

// ledgerPatience bounds the wait for a ledger that agrees: just after a fault a shard may have no leader to ask.
const ledgerPatience = 20 * time.Second

// Ledger is the check that the cluster, which has had no other messages, has counted these. A cluster that does not
// answer fails it.
func (t Tally) Ledger(ctx context.Context, c *devcluster.Cluster) report.Check {
	for end := time.Now().Add(ledgerPatience); ; {
		counts, err := LedgerOf(ctx, c)
		check := t.against(counts)
		if err != nil {
			check.Passed, check.Detail = false, err.Error()
		}
		if check.Passed || time.Now().After(end) || retry.Sleep(ctx, DrainPollInterval) != nil {
			return check
		}
	}
}

// against wants acked <= applied <= sent: a message without an answer may have been applied or not.
func (t Tally) against(l v1.LedgerCounts) report.Check {
	return report.Check{
		Name:   "The cluster's ledger has every acknowledged message once",
		Passed: t.Acked > 0 && t.Acked <= l.Applied && l.Applied <= t.Sent && l.Quarantined == 0 && l.Applied == l.Flushed+l.Pending,
		Detail: fmt.Sprintf("%s sent, %s acknowledged, %s applied (%s in the store, %s still in the log), %s duplicates dropped, %s quarantined",
			report.Count(t.Sent), report.Count(t.Acked), report.Count(l.Applied), report.Count(l.Flushed), report.Count(l.Pending),
			report.Count(l.Duplicate), report.Count(l.Quarantined)),
	}
}

// LedgerOf asks the first node for the totals of the cluster.
func LedgerOf(ctx context.Context, c *devcluster.Cluster) (v1.LedgerCounts, error) {
	cl, err := c.Nodes()[0].Client()
	if err != nil {
		return v1.LedgerCounts{}, err
	}
	defer cl.Close()
	l, err := cl.Ledger(ctx)
	if err != nil {
		return l.Totals, fmt.Errorf("read the ledger: %w", err)
	}
	return l.Totals, nil
}

// ReadBack is the check that the API has what the runs have sent: for every device, sensor and second of device time the
// same number of readings with the same mean. The runs had devices of their own, and all their publishes acknowledged.
func ReadBack(ctx context.Context, c *devcluster.Cluster, runs []*Result) report.Check {
	want := map[string]sums{}
	for _, r := range runs {
		r.addSums(want)
	}
	return readBack(ctx, c, want)
}

// JudgeRuns is all checks of a cluster that has had these runs and nothing else.
func JudgeRuns(ctx context.Context, c *devcluster.Cluster, runs ...*Result) report.Checks {
	var t Tally
	for _, r := range runs {
		t.Add(r)
	}
	return report.Checks{t.Answered(), t.Ledger(ctx, c), ReadBack(ctx, c, runs)}
}

// JudgeHistories is the same for clients that keep a history.
func JudgeHistories(ctx context.Context, c *devcluster.Cluster, histories []History) report.Checks {
	var t Tally
	want := map[string]sums{}
	for _, h := range histories {
		t.Sent, t.Acked, want[h.Device] = t.Sent+h.Sent, t.Acked+uint64(len(h.Acked)), sums{}
		for _, seq := range h.Acked {
			want[h.Device].add(seq, Epoch.Add(time.Duration(seq)*time.Millisecond))
		}
	}
	return report.Checks{t.Answered(), t.Ledger(ctx, c), readBack(ctx, c, want)}
}

func readBack(ctx context.Context, c *devcluster.Cluster, devices map[string]sums) report.Check {
	check := report.Check{Name: "Every acknowledged message is read back exactly once"}
	cl, err := c.Nodes()[len(c.Nodes())-1].Client()
	if err != nil {
		check.Detail = err.Error()
		return check
	}
	defer cl.Close()
	var readings uint64
	for device, want := range devices {
		got, err := readSums(ctx, cl, device)
		if err == nil {
			err = want.differ(got)
		}
		if err != nil {
			check.Detail = fmt.Sprintf("device %s: %v", device, err)
			return check
		}
		for _, s := range got {
			readings += s.count
		}
	}
	check.Passed = readings > 0
	check.Detail = report.Count(readings) + " readings; count and mean per device, sensor and second match the sent data"
	return check
}

// sums are the readings of one device.
type sums map[sensorSecond]sum

type sensorSecond struct {
	sensor string
	second int64 // since 1970
}

type sum struct {
	count uint64
	total float64
}

// addSums adds what was acknowledged, by device. A connection's acks come in order.
func (r *Result) addSums(devices map[string]sums) {
	l := &r.load
	for conn, acked := range r.AckedByConnection {
		for first := range min(uint64(l.Devices), acked) {
			s := sums{}
			devices[l.device(conn, int(first))] = s
			for seq := first; seq < acked; seq += uint64(l.Devices) {
				for n := seq * uint64(l.Readings); n < (seq+1)*uint64(l.Readings); n++ {
					s.add(n+l.Seed, l.At(n))
				}
			}
		}
	}
}

// add counts the message with the values of seq.
func (s sums) add(seq uint64, at time.Time) {
	t, h, p, b := values(seq)
	for i, v := range [...]float64{t, h, p, b} {
		key := sensorSecond{sensors[i], at.Unix()}
		old := s[key]
		s[key] = sum{old.count + 1, old.total + v}
	}
}

// sensors are those of a message, in the order of values.
var sensors = [ReadingsPerMessage]string{"temperature", "humidity", "pressure", "battery"}

func readSums(ctx context.Context, cl *client.Client, device string) (sums, error) {
	out := sums{}
	for b, err := range cl.Buckets(ctx, client.ReadingsQuery{Device: device, Step: time.Second, Agg: []string{"count", "avg"}}) {
		if err != nil {
			return nil, err
		}
		if b.Count != nil && b.Avg != nil {
			out[sensorSecond{b.Sensor, time.UnixMicro(int64(b.Time)).Unix()}] = sum{*b.Count, float64(*b.Avg) * float64(*b.Count)}
		}
	}
	return out, nil
}

// sumSlack is far above the rounding of a second's sum, and far below the last digit that is sent.
const sumSlack = 1e-4

func (s sums) differ(got sums) error {
	for _, keys := range []sums{s, got} {
		for at := range keys {
			if w, g := s[at], got[at]; w.count != g.count || !(math.Abs(w.total-g.total) <= sumSlack) {
				return fmt.Errorf("%s at %s has %d readings with sum %.2f, but %d with sum %.2f were acknowledged",
					at.sensor, time.Unix(at.second, 0).UTC().Format(time.RFC3339), g.count, g.total, w.count, w.total)
			}
		}
	}
	return nil
}

// DrainPollInterval is how often it is looked whether a backlog has gone.
const DrainPollInterval = 250 * time.Millisecond

// ReadingsPerMessage is the number of sensors in a generated message.
const ReadingsPerMessage = 4
