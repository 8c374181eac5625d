package route

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/telemetry"
)

const alertShards = 24

// alertNode leads all shards, and pages their alerts as a shard does.
type alertNode struct {
	Host
	alerts  [alertShards][]telemetry.Anomaly
	largest int // alerts in one response
}

func (n *alertNode) Respond(_ context.Context, _ uint32, request []byte) []byte {
	var f anomalies.Filter
	if err := json.Unmarshal(request[2:], &f); err != nil {
		return rpc.AppendResponse(nil, nil, err)
	}
	query := alertquery.All(f.Limit)
	if f.AfterID != "" {
		query.After = &alertquery.Position{Opened: f.AfterTime, ID: f.AfterID}
	}
	var out []byte
	listed := 0
	for id, alerts := range n.alerts {
		page := alertquery.NewPage(query)
		for i := range alerts {
			page.Offer(&alerts[i], nil)
		}
		list := page.Alerts()
		listed += len(list)
		text, err := json.Marshal(list)
		if err != nil {
			return rpc.AppendResponse(nil, nil, err)
		}
		out = wire.AppendString(wire.AppendUint(out, uint64(id)), text)
	}
	n.largest = max(n.largest, listed)
	return rpc.AppendResponse(nil, out, nil)
}

type manyShards struct{ directory }

func (manyShards) Groups() uint32 { return alertShards }
func (manyShards) Shards() uint32 { return alertShards }

func TestAnomaliesAreCompleteThoughShardsListOnlyAShare(t *testing.T) {
	const limit = 2000
	for name, c := range map[string]struct{ alerts, shards, times, ids int }{
		"even":             {24_000, alertShards, 1e6, math.MaxInt},
		"one shard":        {3000, 1, 1e6, math.MaxInt},
		"fewer than asked": {1500, 2, 1e6, math.MaxInt},
		"one moment":       {5000, 3, 1, math.MaxInt},
		"shared positions": {5000, 2, 10, 10},
		"one position":     {3000, 1, 1, 1},
	} {
		random := rand.New(rand.NewPCG(1, 2))
		n := &alertNode{}
		var want []telemetry.Anomaly
		for i := range c.alerts {
			a := telemetry.Anomaly{ID: fmt.Sprint("a", i%c.ids), Device: fmt.Sprint("d", i), Opened: int64(1 + random.IntN(c.times))}
			shard := random.IntN(c.shards)
			n.alerts[shard] = append(n.alerts[shard], a)
			want = append(want, a)
		}
		slices.SortFunc(want, anomalies.NewestFirst)
		want = want[:min(limit, len(want))]

		got, err := New("n0.00000001", n, nil, manyShards{}).Anomalies(t.Context(), anomalies.Filter{Limit: limit})
		if err != nil || slices.CompareFunc(got, want, anomalies.NewestFirst) != 0 {
			t.Errorf("%s: got %d alerts and %v, want the newest %d in order", name, len(got), err, len(want))
		}
		if most := alertShards * anomaliesPerShardMin; n.largest > most {
			t.Errorf("%s: a response has %d alerts, want at most %d", name, n.largest, most)
		}
	}
}
