package console

import (
	"cmp"
	"math"
	"net/url"
	"slices"
	"strings"
	"time"

	compared "github.com/sluice-iot/sluice/anomaly/peers"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// plotAmongPeers shows the alert of a comparison within the band of the peers. It returns nil for other alerts, and if the
// comparison no longer exists.
func plotAmongPeers(v *visit, a *v1.Alert) *plot {
	name, ok := strings.CutPrefix(a.Source, compared.SourcePrefix)
	if !ok {
		return nil
	}
	list, _ := v.api.Peers(v.ctx()) // the plot of the readings is the fallback
	i := slices.IndexFunc(list, func(p v1.Peers) bool { return p.Name == name })
	if i < 0 {
		return nil
	}
	window := compared.Window * new(compared.Comparison(list[i].PeerComparison)).Subject(name).Step
	end := min(int64(*cmp.Or(a.Closed, &a.Opened))+3*window, int64(a.Opened)+14*window, time.Now().UnixMicro())
	p := newPlot(a.DeviceID, a.Sensor)
	p.Comparison, p.Anomaly, p.Fixed = name, a.ID, true
	p.From, p.To = (int64(a.Opened)-3*window)/1000, end/1000
	return p
}

// readPeerBand is readSeries for such a plot.
func readPeerBand(v *visit, name, device string, query url.Values) (answer, error) {
	band, err := get[v1.PeerBand](v, "/api/v1/peers/"+url.PathEscape(name)+"/devices/"+url.PathEscape(device),
		url.Values{"sensor": query["sensor"], "from": query["from"], "to": query["to"]})
	if err != nil {
		return nil, err
	}
	out := series{Rows: [][6]v1.Float{}, Learning: v1.Float(math.NaN()), Whole: true, Next: "end", Peers: []peerLine{{Device: "median", Rows: [][2]v1.Float{}}}}
	for _, s := range band.Steps {
		if out.Peers[0].Rows = append(out.Peers[0].Rows, [...]v1.Float{milliseconds(s.Time), s.Median}); given(s.Value) {
			out.Rows = append(out.Rows, [...]v1.Float{milliseconds(s.Time), s.Value, s.Median, s.Low, s.High, 0})
		}
	}
	list, err := readAnomalies(v, url.Values{"device": {device}, "source": {compared.SourcePrefix + name}})
	out.Anomalies = list.Anomalies
	return asJSON{out}, err
}
