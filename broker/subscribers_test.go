package broker

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/shard/device/session"
)

// TestAGroupIsServedWhileItsMembersComeAndGo: a member changes its subscriptions under its own lock, which
// whoever looks for the next member takes, too.
func TestAGroupIsServedWhileItsMembersComeAndGo(t *testing.T) {
	t.Parallel()
	const group = "$share/g/jobs"
	var x subscribers
	for i := range 3 {
		x.put(&subscriber{&live{id: fmt.Sprint("stays-", i), login: &login{rights: everything{}}}, session.Subscription{Filter: group}}, nil)
	}
	member := &subscriber{&live{id: "moves", login: &login{rights: everything{}}}, session.Subscription{Filter: group}}
	done := make(chan struct{})
	go func() {
		defer close(done)
		var both sync.WaitGroup
		both.Go(func() {
			for range 100_000 {
				if x.next(group, "t") == nil {
					t.Error("a group with members has none")
					return
				}
			}
		})
		both.Go(func() {
			for range 20_000 {
				member.s.mu.Lock()
				x.put(member, nil)
				x.remove(member)
				member.s.mu.Unlock()
			}
		})
		both.Wait()
	}()
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Fatal("the group and its member wait for each other")
	}
}
