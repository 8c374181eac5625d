package rules

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/store/scan"
)

// BacktestRequest asks a shard to replay a rule on its stored readings.
type BacktestRequest struct {
	Rule     string // its document
	From, To int64
	Limit    int   // of the listed alerts
	Now      int64 `json:",omitempty"` // later times have no gaps yet; 0 means To
}

// Backtest is the result of one or more shards.
type Backtest struct {
	Devices, FiringDevices, Total int
	NoData                        int `json:",omitempty"` // the part of Total that is about lost inputs
	Readings                      int64
	Expired                       int64           `json:",omitempty"` // the time of the last reading that was not replayed because it has expired
	Alerts                        []BacktestAlert // the earliest
}

// BacktestAlert is an Alert in a form that JSON can express.
type BacktestAlert struct {
	Device, Sensor, Detail string
	Opened                 int64
	Closed                 *int64
	Value, Threshold       *float64
}

// Add adds the result for other devices.
func (b *Backtest) Add(other *Backtest, limit int) {
	b.Devices += other.Devices
	b.FiringDevices += other.FiringDevices
	b.Total += other.Total
	b.NoData += other.NoData
	b.Readings += other.Readings
	b.Expired = max(b.Expired, other.Expired)
	b.Alerts = append(b.Alerts, other.Alerts...)
	b.truncate(limit)
}

func (b *Backtest) truncate(limit int) {
	slices.SortStableFunc(b.Alerts, func(x, y BacktestAlert) int {
		return cmp.Or(cmp.Compare(x.Opened, y.Opened), strings.Compare(x.Device, y.Device))
	})
	b.Alerts = b.Alerts[:min(len(b.Alerts), limit)]
}

// Backtest replays the rule on devices.
func (r *Rule) Backtest(ctx context.Context, source scan.Source, targets Targets, q BacktestRequest) (b Backtest, err error) {
	b.Devices = len(targets)
	previous, cutoff := "", int64(math.MaxInt64)
	found := func(a Alert) {
		if a.noData != "" {
			b.NoData++
		}
		if b.Total++; a.Device != previous {
			b.FiringDevices++
			previous = a.Device
		}
		if a.Opened >= cutoff || q.Limit <= 0 {
			return
		}
		if b.Alerts = append(b.Alerts, a.listed()); len(b.Alerts) >= 2*q.Limit {
			b.truncate(q.Limit)
			cutoff = b.Alerts[q.Limit-1].Opened
		}
	}
	gaps := r.newGapReplay(source, targets, q.From, min(q.To, cmp.Or(q.Now, q.To)), found)
	b.Readings, b.Expired, err = r.replay(ctx, source, targets, q.From, q.To, gaps, found)
	b.truncate(max(0, q.Limit))
	return b, err
}

func (a *Alert) listed() BacktestAlert {
	finite := func(v float64) *float64 {
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return nil
		}
		return &v
	}
	out := BacktestAlert{Device: a.Device, Sensor: a.Sensor, Detail: a.Detail(), Opened: a.Opened, Value: finite(a.Value), Threshold: finite(a.Threshold)}
	out.Detail = cmp.Or(a.noData, out.Detail)
	if !a.Open {
		out.Closed = new(a.Closed)
	}
	return out
}
