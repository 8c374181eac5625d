package ingest

import (
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

// TestRepeatIsRecognisedByWhatWasSent sends a publish again after the rules have changed by which its payload is made.
func TestRepeatIsRecognisedByWhatWasSent(t *testing.T) {
	n := newNetwork(3, func() fate { return pass })
	p := open(t, n, nil)
	defer p.Close()
	l := newLedger()
	for i, pub := range []telemetry.Publish{
		{Payload: []byte(`[{"device_id":"d","sensors":{"t":215}}]`)},
		{Payload: []byte(`[{"device_id":"d","sensors":{"temperature":21.5}}]`), Dup: true},
		{Payload: []byte(`[{"device_id":"d","sensors":{"temperature":21.5}}]`)}, // another one that is equal
	} {
		pub.Client, pub.Topic, pub.QoS, pub.PacketID, pub.Received, pub.Source = "c", "tele/d", 1, 7, 1_700_000_000_000_000+int64(i), []byte("215")
		p.Publish(&pub, l.done(i))
		drainOpen(t, p)
	}
	if l.results[0].Applied != 1 || l.results[1].Duplicate != 1 || l.results[2].Applied != 1 {
		t.Errorf("got %+v", l.results)
	}
}
