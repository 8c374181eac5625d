package broker

import (
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"
)

func TestShedTakesSubscribersThatWouldMissMessagesLast(t *testing.T) {
	t.Parallel()
	b := start(t, Config{}, newMemory())
	listener, _ := dial(t, b, 5, "listener", connectOptions{})
	listener.subscribe("news", 1)
	var devices []*client
	for _, id := range []string{"d1", "d2", "d3"} {
		c, _ := dial(t, b, 5, id, connectOptions{})
		devices = append(devices, c)
	}
	eventually(t, "all are established", func() bool {
		all, err := b.Connections(&ConnectionQuery{})
		return err == nil && len(all) == 4
	})
	if first, second := b.Shed(2), b.Shed(1); first != 2 || second != 1 {
		t.Fatalf("%d and %d were shed, want 2 and 1", first, second)
	}
	for _, c := range devices {
		c.closed(packets.ErrUseAnotherServer.Code)
	}
	if n := b.Shed(10); n != 1 {
		t.Fatalf("%d were shed, want the one that is left", n)
	}
	listener.closed(packets.ErrUseAnotherServer.Code)
}
