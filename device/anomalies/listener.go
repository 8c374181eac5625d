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
		// On a short history an alert opens below alertScore, so the band counts as well.
		series, of := s.devices.Series.Peek(n), s.row.Verdict(i)
		if news && i == v.Top || of.Score >= alertScore || !of.Warmup && of.Low < of.High && (series.Value < of.Low || series.Value > of.High) {
			s.Listener.Anomalous(dev, s.devices.Name(series.Sensor), received)
		}
	}
}
