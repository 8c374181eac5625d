package query

import (
	"github.com/sluice-iot/sluice/anomaly"
)

// freshMonitor returns the monitor of one series, whose device has so many sensors.
func freshMonitor(sensors int) *anomaly.Monitor {
	var s anomaly.State
	s.SetSensors(sensors)
	return anomaly.MonitorOf(&s)
}

// decodeEarlierMonitor reads the detector in a cursor without rerunMonitor.
func decodeEarlierMonitor(b []byte) (_ *anomaly.Monitor, rest []byte, err error) {
	var s anomaly.State
	rest, err = anomaly.DecodeState(b, &s)
	return anomaly.MonitorOf(&s), rest, err
}
