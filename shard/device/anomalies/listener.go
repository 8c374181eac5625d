package anomalies

import "github.com/sluice-iot/sluice/anomaly"

// A Listener is another component that hears of anomalous readings, also of those that raise no anomaly of their own
// because of a maintenance or an alert group.
type Listener interface {
	// Listens reports whether it wants to at present.
	Listens() bool
	// Anomalous is called for each sensor that takes part; "" stands for the sensors together.
	Anomalous(dev uint32, sensor string, received int64)
}

// alertScore is as rare as the target of false alarms.
const alertScore = 0.5

// tellListener is called for a message of a device whose alert is open.
func (s *State) tellListener(dev uint32, v *anomaly.DeviceVerdict, received int64) {
	if s.Listener == nil || !s.Listener.Listens() {
		return
	}
	news := v.Alert == anomaly.Opened || v.Alert == anomaly.Updated
	if news && v.Top < 0 {
		s.Listener.Anomalous(dev, "", received)
	}
	for i, n := range s.members {
		if news && i == v.Top || s.unusual(i) {
			s.Listener.Anomalous(dev, s.devices.Name(s.devices.Series.Peek(n).Sensor), received)
		}
	}
}

// unusual reports whether the i-th sensor of the message takes part in the open alert. On a short history an alert opens
// below alertScore, so the band counts as well.
func (s *State) unusual(i int) bool {
	x, of := s.devices.Series.Peek(s.members[i]).Value, s.row.Verdict(i)
	return of.Score >= alertScore || !of.Warmup && of.Low < of.High && (x < of.Low || x > of.High)
}
