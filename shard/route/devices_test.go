package route

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// node leads every second of the shards of directory, and is of this version or of an earlier one.
type node struct {
	Host
	first   telemetry.ShardID
	earlier bool
	ids     []string // sorted; nil is d00 to d19
	listed  int      // devices in all responses
}

func (n *node) Leader(id telemetry.ShardID) (string, bool) { return peerOf(id), true }

func peerOf(id telemetry.ShardID) string { return []string{"n0.00000001", "n1.00000001"}[id%2] }

// Respond lists devices by ID, whatever the requested order. Their severity rises with the ID.
func (n *node) Respond(_ context.Context, _ uint32, request []byte) []byte {
	var q machine.DeviceQuery
	if err := json.Unmarshal(request[2:], &q); err != nil || n.earlier {
		return rpc.AppendResponse(nil, nil, rpc.ErrVersion)
	}
	if n.ids == nil {
		for i := range 20 {
			n.ids = append(n.ids, fmt.Sprintf("d%02d", i))
		}
	}
	var out []byte
	for id := n.first; id < 4; id += 2 {
		var found []machine.Device
		for i, name := range n.ids {
			d := machine.Device{ID: name, Life: &machine.Life{Severity: float64(i)}}
			if telemetry.ShardOf(d.ID, 4) == id && (slices.Contains(q.IDs, d.ID) || len(q.IDs) == 0 && d.ID > q.After && len(found) < q.Limit) {
				found = append(found, d)
			}
		}
		n.listed += len(found)
		b, err := json.Marshal(found)
		if err != nil {
			return rpc.AppendResponse(nil, nil, err)
		}
		out = wire.AppendString(wire.AppendUint(out, uint64(id)), b)
	}
	return rpc.AppendResponse(nil, out, nil)
}

// wireTo calls one other node.
type wireTo struct {
	Caller
	to *node
}

func (w wireTo) Connected(string) bool { return true }
func (w wireTo) Call(ctx context.Context, _ string, group uint32, request []byte) ([]byte, error) {
	return w.to.Respond(ctx, group, request), nil
}

type pair struct{ directory }

func (pair) Peers() []string { return []string{"n0.00000001", "n1.00000001"} }

func TestDevicesOfAllShardsAreOneList(t *testing.T) {
	r := New("n0.00000001", &node{}, wireTo{to: &node{first: 1}}, pair{})
	for _, c := range []struct {
		q    machine.DeviceQuery
		want string
	}{
		{machine.DeviceQuery{IDs: []string{"d07", "d03", "nobody", "none", "d04", "d12"}}, "d03 d04 d07 d12"},
		{machine.DeviceQuery{After: "d15", Limit: 3}, "d16 d17 d18"},
		{machine.DeviceQuery{After: "d17", Limit: 30}, "d18 d19"},
	} {
		devices, err := r.Devices(t.Context(), c.q)
		var ids []string
		for _, d := range devices {
			ids = append(ids, d.ID)
		}
		if got := strings.Join(ids, " "); err != nil || got != c.want {
			t.Errorf("%+v gives %s, %v, want %s", c.q, got, err, c.want)
		}
	}
}

// TestNodeOfAnEarlierVersionIsNamed: it does not know the request, and waiting would not help.
func TestNodeOfAnEarlierVersionIsNamed(t *testing.T) {
	r := New("n0.00000001", &node{}, wireTo{to: &node{first: 1, earlier: true}}, pair{})
	if _, err := r.Devices(t.Context(), machine.DeviceQuery{Limit: 1}); !errors.Is(err, rpc.ErrVersion) {
		t.Errorf("got %v, want %v", err, rpc.ErrVersion)
	}
	if _, err := r.Query(t.Context(), 1, device.Kind(60), []byte("{}")); !errors.Is(err, rpc.ErrVersion) {
		t.Errorf("got %v, want %v", err, rpc.ErrVersion)
	}
}
