package tiering

import (
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestFleetQueryReadsNoObjectBetweenTwoWrongClocks(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	const devices = 50
	w := newWorld(t)
	w.replicas = w.replicas[:1]
	for range 3 {
		w.write(w.batch(0, devices, 1, w.now))
		w.write(w.batch(7, 8, 1, w.now.Add(70*day)))
		w.write(w.batch(8, 9, 1, w.now.Add(400*day)))
		w.now = w.now.Add(day)
	}
	w.after(5 * day)
	w.wantEvicted()
	w.server.Requests.Store(0)
	between := w.now.Add(200 * day)
	w.sameScan(devices, between.UnixMicro(), between.Add(day).UnixMicro())
	if n := w.server.Requests.Load(); n != 0 {
		t.Errorf("%d requests for a day without readings", n)
	}
	w.sameReadings(w.query(7))
	w.sameReadings(w.query(8))
}
