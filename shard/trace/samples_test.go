package trace

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestInventedTopicsDisplaceNoOthers(t *testing.T) {
	const fleet, mistaken = 100_000, 500
	r := New(prometheus.NewRegistry(), Config{BytesMax: 1 << 20})
	publish := func(client, topic string) {
		r.Unread("", &telemetry.Publish{Client: client, Topic: topic, Payload: []byte("1")})
	}
	check := func(when string, most int) {
		t.Helper()
		others := len(r.Samples(UnreadTopic, func(s *Sample) bool { return s.Topic == "typo" }))
		if all := len(r.Samples(UnreadTopic, func(*Sample) bool { return true })); others != mistaken || all > most {
			t.Errorf("%s: %d of %d others among %d samples, want at most %d", when, others, mistaken, all, most)
		}
	}
	for i := range fleet {
		if i < mistaken {
			publish(fmt.Sprint("d", i), "typo")
		}
		publish("inventor", fmt.Sprintf("devices/%d/x", i))
	}
	check("one client", mistaken+ofSenderMax)
	for i := range fleet {
		if i < mistaken {
			publish(fmt.Sprint("d", i), "typo")
		}
		publish(fmt.Sprint("random", i), fmt.Sprint("x/", i))
	}
	check("invented client IDs", 2*segmentMax)
}
