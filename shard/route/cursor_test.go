package route

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// keepers leads four shards with retained messages. One of them has trouble with its first
// answers.
type keepers struct {
	Host
	states  [4]*session.State
	trouble int
	mu      sync.Mutex
}

func (k *keepers) Leader(telemetry.ShardID) (string, bool) { return "me", true }
func (k *keepers) Votes(telemetry.ShardID) bool            { return true }

func (k *keepers) Respond(_ context.Context, group uint32, request []byte) []byte {
	id := rpc.ShardOfGroup(group)
	if id == 2 && k.trouble > 0 {
		k.trouble--
		return rpc.AppendResponse(nil, nil, errors.New("its disk hangs"))
	}
	out, err := (&session.Component{State: k.states[id]}).Query(&k.mu, request[2:])
	return rpc.AppendResponse(nil, out, err)
}

// TestACursorComesToEveryRetainedMessageOnce, in pages, from shards that are away at first, too.
func TestACursorComesToEveryRetainedMessageOnce(t *testing.T) {
	k := &keepers{}
	for i := range k.states {
		k.states[i] = session.New()
	}
	const n, size = 400, 1000
	for i := range n {
		m := &session.Message{Topic: fmt.Sprint("a/", i), Payload: make([]byte, size), Retain: true}
		op := session.AppendMessage(nil, m, nil, session.Key{}, true)
		k.states[telemetry.ShardOf(m.Topic, 4)].Apply(1, session.AppendBatch(nil, "", 0, 0, [][]byte{op}))
	}
	k.trouble = 3
	r := New("me", k, unasked{}, directory{})
	c := session.Cursor{Filter: "a/#", Bytes: 20 * size}
	seen, failed := map[string]bool{}, 0
	for !c.Done() {
		found, err := r.Retained(t.Context(), &c)
		if err != nil {
			if failed++; !errors.Is(err, store.ErrUnavailable) {
				t.Fatal(err)
			}
		}
		if len(found) > 20 {
			t.Fatalf("a page of %d messages", len(found))
		}
		for _, m := range found {
			if seen[m.Topic] {
				t.Fatalf("%s comes twice", m.Topic)
			}
			seen[m.Topic] = true
		}
	}
	if len(seen) != n || failed != 3 {
		t.Errorf("%d of %d messages, %d errors of 3", len(seen), n, failed)
	}
}
