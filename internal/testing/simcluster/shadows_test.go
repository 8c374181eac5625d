package simcluster

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

const shadowTopic = "$aws/things/lock/shadow/"

// shadowHistory records updates and reads of one shadow over MQTT.
type shadowHistory struct {
	mu         sync.Mutex
	operations []porcupine.Operation
}

// The input of an update is its value, which is unique and positive. A read has the input 0.
var register = porcupine.Model{
	Init: func() any { return 0 },
	Step: func(state, input, output any) (bool, any) {
		if input != 0 {
			return true, input
		}
		return output == state, state
	},
}

func (h *shadowHistory) record(client, input, output int, began time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.operations = append(h.operations, porcupine.Operation{ClientId: client, Input: input, Output: output, Call: int64(began), Return: int64(Elapsed())})
}

// run alternates between updates, which it resends until they are acknowledged, and reads.
func (h *shadowHistory) run(ctx context.Context, c *Cluster, rng *rand.Rand, client int, abort <-chan struct{}) {
	var conn *MQTT
	closeConn := func() {
		if conn != nil {
			conn.Close()
			conn = nil
		}
	}
	defer closeConn()
	for i := 1; ctx.Err() == nil; i++ {
		value, began := 10*i+client, Elapsed()
		update := Packet{Topic: shadowTopic + "update", QoS: 1, ID: simID(i), Payload: fmt.Sprintf(`{"state":{"reported":{"bolt":%d}}}`, value)}
		for acknowledged := false; !acknowledged; {
			select {
			case <-abort:
				return
			case <-time.After(50 * time.Millisecond):
			}
			if conn == nil {
				conn = dialLock(c.Nodes()[rng.IntN(c.cfg.Nodes)], client)
				continue
			}
			err := conn.Publish(update)
			if err == nil {
				_, err = conn.Await(Puback, patience)
			}
			update.Dup = true
			if acknowledged = err == nil; !acknowledged {
				closeConn()
			}
		}
		h.record(client, value, 0, began)
		simSleep(ctx, time.Duration(rng.Int64N(int64(time.Second))))
		began = Elapsed()
		if got, ok := readShadow(conn, fmt.Sprint("read", value)); ok {
			h.record(client, 0, got, began)
		}
	}
}

func dialLock(n *Node, client int) *MQTT {
	conn, err := n.DialMQTT(Connect{Client: fmt.Sprint("lock", client), Clean: true})
	if err != nil {
		return nil
	}
	if conn.Subscribe(shadowTopic+"get/accepted") != nil {
		conn.Close()
		return nil
	}
	return conn
}

func readShadow(conn *MQTT, token string) (value int, ok bool) {
	if conn.Publish(Packet{Topic: shadowTopic + "get", Payload: fmt.Sprintf(`{"clientToken":%q}`, token)}) != nil {
		return 0, false
	}
	for end := time.Now().Add(200 * time.Millisecond); ; {
		p, err := conn.Await(Publish, time.Until(end))
		if err != nil || conn.Ack(p) != nil {
			return 0, false
		}
		var document struct {
			ClientToken string
			State       struct{ Reported struct{ Bolt int } }
		}
		if json.Unmarshal([]byte(p.Payload), &document) == nil && document.ClientToken == token {
			return document.State.Reported.Bolt, true
		}
	}
}

func (h *shadowHistory) check(t *testing.T) {
	t.Helper()
	reads := 0
	for _, op := range h.operations {
		if op.Input == 0 {
			reads++
		}
	}
	if reads < 20 {
		t.Errorf("only %d of %d shadow operations are reads", reads, len(h.operations))
	}
	if !porcupine.CheckOperations(register, h.operations) {
		t.Errorf("the %d operations on the shadow are not linearizable", len(h.operations))
	}
}
