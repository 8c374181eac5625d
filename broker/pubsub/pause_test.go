package pubsub

import (
	"slices"
	"testing"
	"time"
)

func TestAPublisherIsToldToPauseWhereverItIs(t *testing.T) {
	f := newFleet(t, 3)
	f.nodes[0].hub.Pause("camera", 100*time.Millisecond)
	f.nodes[0].hub.Pause("camera", 50*time.Millisecond) // it pauses for longer already
	for _, n := range f.nodes[1:] {
		eventually(t, "it is told, once", func() bool { return slices.Equal(n.seen(&n.paused), []string{"camera"}) })
	}
}
