package broker

import (
	"fmt"
	"testing"

	"github.com/sluice-iot/sluice/shard/device/session"
)

func TestOnlyEssentialSubscriptionsWithoutMemory(t *testing.T) {
	t.Parallel()
	b := start(t, Config{OutOfMemory: func() bool { return true }}, newMemory())
	c, _ := dial(t, b, 5, "c1", connectOptions{})
	for i := range session.EssentialSubscriptions {
		if ack := c.subscribe(fmt.Sprint("a/", i), 0); ack.ReasonCodes[0] != 0 {
			t.Fatalf("subscription %d: got %#x, want 0", i, ack.ReasonCodes[0])
		}
	}
	if ack := c.subscribe("b", 0); ack.ReasonCodes[0] != 0x97 {
		t.Fatalf("got %#x, want 0x97", ack.ReasonCodes[0])
	}
}
