package broker

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
)

// perDevice serves $aws/do/DEVICE with a function, in order for each device.
type perDevice struct {
	clerk
	serve func(ctx context.Context, r *Request) error
}

func (perDevice) Partition(topic string) string                 { return topic }
func (p perDevice) Serve(ctx context.Context, r *Request) error { return p.serve(ctx, r) }

func TestRequestsOfAGatewayRunInParallelAndInOrderPerDevice(t *testing.T) {
	t.Parallel()
	const devices, rounds = connWorkersMax + 44, 3
	versions(t, func(t *testing.T, v byte) {
		var mu sync.Mutex
		served, running, most := map[string]int{}, 0, 0
		full := make(chan struct{})
		b := start(t, Config{Reserved: perDevice{serve: func(ctx context.Context, r *Request) error {
			mu.Lock()
			if running++; running > most {
				if most = running; most == connWorkersMax {
					close(full)
				}
			}
			mu.Unlock()
			select {
			case <-full:
			case <-ctx.Done():
				return ctx.Err()
			}
			mu.Lock()
			defer mu.Unlock()
			if want := strconv.Itoa(served[r.Topic]); string(r.Payload) != want {
				t.Errorf("%s: request %s is served, want %s", r.Topic, r.Payload, want)
			}
			served[r.Topic]++
			running--
			return nil
		}}}, newMemory())
		c, _ := dial(t, b, v, "gateway", connectOptions{})
		for i := range devices * rounds {
			c.publish(pub{topic: fmt.Sprint("$aws/do/", i/rounds), payload: strconv.Itoa(i % rounds), qos: 1, id: uint16(i + 1)})
		}
		for i := range devices * rounds {
			c.expect(packets.Puback, uint16(i+1))
		}
		c.Close()
		b.Close()
		if most != connWorkersMax || len(b.requests.of) != 0 || b.requests.extra != 0 {
			t.Errorf("%d requests at once, want %d; %d queues and %d workers are left", most, connWorkersMax, len(b.requests.of), b.requests.extra)
		}
	})
}

func TestWorkersAreBoundedForTheNode(t *testing.T) {
	t.Parallel()
	const connections = 2 * nodeWorkersMax / connWorkersMax
	r, started := newRequests(), 0
	for range connections {
		c := &conn{}
		for i := range connWorkersMax {
			_, start := r.add(&publish{conn: c}, strconv.Itoa(i))
			if start {
				started++
			} else if i == 0 {
				t.Fatal("a connection gets no worker")
			}
		}
	}
	if want := nodeWorkersMax + connections; started != want {
		t.Errorf("%d workers, want %d", started, want)
	}
}

func TestGatewayIsNotCutOffWhileItsRequestsAreServed(t *testing.T) {
	t.Parallel()
	const deadline, requests = time.Second, 60
	b := start(t, Config{CommitDeadline: deadline, Reserved: perDevice{serve: func(ctx context.Context, _ *Request) error {
		time.Sleep(2 * deadline / requests)
		return ctx.Err()
	}}}, newMemory())
	c, _ := dial(t, b, 5, "gateway", connectOptions{})
	for id := range uint16(requests) {
		c.publish(pub{topic: "$aws/do/a", qos: 1, id: id + 1})
	}
	for id := range uint16(requests) {
		c.expect(packets.Puback, id+1)
	}
}

func TestRequestOutlastsTheDeadlineOnAnOverloadedNode(t *testing.T) {
	t.Parallel()
	const deadline = time.Second
	var broker atomic.Pointer[Broker]
	broker.Store(start(t, Config{CommitDeadline: deadline, Reserved: perDevice{serve: func(ctx context.Context, r *Request) error {
		for b := broker.Load(); time.Since(r.Received) < 3*deadline/2; time.Sleep(deadline / 50) {
			b.lateCommit.Store(int64(time.Since(b.started))) // as slow commits of other clients do
		}
		return ctx.Err()
	}}}, newMemory()))
	c, _ := dial(t, broker.Load(), 5, "gateway", connectOptions{})
	c.publish(pub{topic: "$aws/do/a", qos: 1, id: 1})
	c.expect(packets.Puback, 1)
}

func TestRequestForADeadShardEndsTheConnection(t *testing.T) {
	t.Parallel()
	b := start(t, Config{CommitDeadline: 200 * time.Millisecond, Reserved: perDevice{serve: func(ctx context.Context, r *Request) error {
		if r.Topic != "$aws/do/dead" {
			return nil
		}
		<-ctx.Done()
		return errors.New("no leader")
	}}}, newMemory())
	c, _ := dial(t, b, 5, "gateway", connectOptions{})
	c.publish(pub{topic: "$aws/do/dead", qos: 1, id: 1})
	c.publish(pub{topic: "$aws/do/alive", qos: 1, id: 2})
	if pk := c.read(); pk.FixedHeader.Type != packets.Disconnect || pk.ReasonCode != codeCommitDeadline.Code {
		t.Errorf("got %s, want a DISCONNECT and no acknowledgement", describe(pk))
	}
}

func TestEachRequestHoldsItsOwnNoticesBack(t *testing.T) {
	t.Parallel()
	holding, free := make(chan struct{}), map[string]chan struct{}{"a": make(chan struct{}), "b": make(chan struct{})}
	b := start(t, Config{Reserved: perDevice{serve: func(ctx context.Context, r *Request) error {
		device := strings.TrimPrefix(r.Topic, "$aws/do/")
		defer r.Hold(func(topic string) bool { return topic == "news/"+device })()
		holding <- struct{}{}
		select {
		case <-free[device]:
		case <-ctx.Done():
		}
		r.Send("answer/"+device, nil)
		return nil
	}}}, newMemory())
	c, _ := dial(t, b, 5, "gateway", connectOptions{})
	c.subscribe("news/+", 0)
	other, _ := dial(t, b, 5, "other", connectOptions{})
	for _, device := range []string{"a", "b"} {
		c.publish(pub{topic: "$aws/do/" + device})
		<-holding
	}
	for i, device := range []string{"a", "b"} {
		other.publish(pub{topic: "news/" + device, qos: 1, id: uint16(i + 1)})
		other.expect(packets.Puback, uint16(i+1))
	}
	for _, device := range []string{"a", "b"} {
		close(free[device])
		for _, want := range []string{"answer/" + device, "news/" + device} {
			if pk := c.read(); pk.TopicName != want {
				t.Fatalf("got %s, want %s", describe(pk), want)
			}
		}
	}
}
