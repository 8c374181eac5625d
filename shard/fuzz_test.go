package shard

import (
	"context"
	"testing"

	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// FuzzRespondNeverFallsOver asks a node anything.
func FuzzRespondNeverFallsOver(f *testing.F) {
	q := queryAll("d1")
	f.Add(append([]byte{rpc.Readings}, rpc.EncodeQuery(&q)...))
	for _, method := range []byte{rpc.Query, rpc.Peek, rpc.QueryAll, rpc.Status, rpc.Digests, rpc.Member, '?'} {
		f.Add([]byte{method, 7, '{', '}'})
	}
	f.Fuzz(func(t *testing.T, request []byte) {
		h := &Host{cfg: HostConfig{Self: "n0.00000001"}, shards: map[telemetry.ShardID]*hosted{}, metrics: new(metrics)}
		response := h.Respond(context.Background(), 4, request)
		if len(response) == 0 {
			t.Fatal("no response")
		}
		_, _ = rpc.ReadResponse(3, response)
	})
}
