package pubsub

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/shard/device/session"
)

// TestMessagesOnATopicKeepTheirOrderWhateverLogsTheyNeed: of two messages in a row, one is
// to be retained, and the other goes to connected clients only.
func TestMessagesOnATopicKeepTheirOrderWhateverLogsTheyNeed(t *testing.T) {
	f := newFleet(t, 2)
	f.nodes[1].subscribe("o/#")
	ref := session.Ref{Client: "d", Epoch: f.nodes[1].connect("d").Epoch}
	f.nodes[1].change(ref, "o/d")
	const many = 60
	var sent []string
	var all sync.WaitGroup
	for i := range many {
		for _, topic := range []string{"o/x", "o/d"} {
			all.Add(1)
			sent = append(sent, fmt.Sprintf("%s %d", topic, i))
			m := &session.Message{Topic: topic, Payload: []byte(sent[len(sent)-1]), QoS: 1, Retain: i%3 == 0}
			f.nodes[0].hub.Publish(m, session.Key{}, func(err error) {
				defer all.Done()
				if err != nil {
					t.Error(err)
				}
			})
		}
	}
	all.Wait()
	eventually(t, "everything arrives", func() bool { return len(f.nodes[1].received()) == 2*many })
	of := func(topic string, all []string) (list []string) {
		for _, text := range all {
			if strings.HasPrefix(text, topic) {
				list = append(list, text)
			}
		}
		return list
	}
	for _, topic := range []string{"o/x", "o/d"} {
		if got := of(topic, f.nodes[1].received()); !slices.Equal(got, of(topic, sent)) {
			t.Errorf("connected clients were given %v", got)
		}
	}
	f.shard.mu.Lock()
	items, _, err := f.shard.state.Fetch(ref, 1, many, 1<<20)
	f.shard.mu.Unlock()
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, it := range items {
		got = append(got, string(it.Message.Payload))
	}
	if !slices.Equal(got, of("o/d", sent)) {
		t.Errorf("the durable session has %v", got)
	}
	eventually(t, "nothing of the lines is left", func() bool {
		l := &f.nodes[0].hub.lines
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.turns.Load() == 0 && len(l.byTopic) == 0
	})
}

// TestLinesEndInOrder: the logs of the publishes on a topic answer whenever they like.
func TestLinesEndInOrder(t *testing.T) {
	var l lines
	var mu sync.Mutex
	var got, want []int
	var all sync.WaitGroup
	for i := range 300 {
		want = append(want, i)
		all.Add(1)
		x := &turn{retains: i%5 == 0}
		x.start = func() {
			time.AfterFunc(time.Duration(rand.IntN(1000))*time.Microsecond, func() {
				l.leave("a", x, func() {
					mu.Lock()
					got = append(got, i)
					mu.Unlock()
					all.Done()
				})
			})
		}
		l.enter("a", x)
	}
	all.Wait()
	if !slices.Equal(got, want) {
		t.Errorf("ended in the order %v", got)
	}
}
