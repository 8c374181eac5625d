package queue

import (
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

// resendPulse publishes with QoS 2 and DUP, and reports whether the message counts as new.
func (s *site) resendPulse(packetID uint16) bool {
	result := make(chan telemetry.Result, 1)
	s.Publish(s.t.Context(), &telemetry.Publish{
		Client: "counter", Device: "d", Topic: "devices/d/telemetry", Payload: []byte(`{"sensors":{"pulse":1000}}`),
		QoS: 2, Number: 1, PacketID: packetID, Dup: true,
	}, func(r telemetry.Result) { result <- r })
	return (<-result).Applied == 1
}

// leaveExchanges completes the exchange of packet 1, and leaves that of packet 2 open.
func (s *site) leaveExchanges() {
	s.resendPulse(1)
	s.resendPulse(2)
	released := make(chan struct{})
	s.Release("counter", 1, func(telemetry.Result) { close(released) })
	<-released
}

func (s *site) checkExchanges() {
	if completed, open := s.resendPulse(1), s.resendPulse(2); !completed || open {
		s.t.Errorf("an equal publish counts as new after PUBREL: %v, and before it: %v", completed, open)
	}
}

func TestQoS2ExchangesSurviveAPowerCut(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.leaveExchanges()
		s.cutPower()
		s.boot()
		s.checkExchanges()
	})
}
