package console

import (
	"encoding/json"
	"errors"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	readingsPlotted  = 600 // without a period, and around an anomaly: they fit any cadence and any clock
	anomaliesPlotted = 200
)

var plotPeriods = []string{"1h", "6h", "24h", "7d", "30d"}

// plot is what static/plot.js is told: the Settings there. Times are milliseconds.
type plot struct {
	Series string `json:"series"` // address
	Device string `json:"-"`
	Sensor string `json:"sensor"`

	Boolean bool `json:"boolean,omitempty"` // drawn as steps, without a band
	Rule    bool `json:"rule,omitempty"`    // about the alert of a rule, to which the detector's band is irrelevant

	From   int64 `json:"from,omitempty"`
	To     int64 `json:"to,omitempty"` // of a period, which moves on with new readings
	Before int   `json:"before,omitempty"`
	Limit  int   `json:"limit,omitempty"`

	Forecast string `json:"forecast,omitempty"` // address; the period then follows from the forecast

	Anomaly string   `json:"anomaly,omitempty"` // that it is about
	Peers   []string `json:"peers,omitempty"`

	Comparison string `json:"comparison,omitempty"` // whose means and band replace the readings
	Fixed      bool   `json:"fixed,omitempty"`      // the period does not move on

	Thresholds []threshold `json:"thresholds,omitempty"`

	Chosen *plotRange `json:"chosen,omitempty"` // in the time picker; it replaces the plot's own range

	Now    int64 `json:"now,omitempty"` // if set, a silence up to the present is shown
	Latest int64 `json:"latest,omitempty"`
	Old    bool  `json:"-"` // the latest reading is more than an hour old
}

// plotRange is the Period of static/plot.js.
type plotRange struct {
	From  int64 `json:"from"`
	To    int64 `json:"to"`
	Fixed bool  `json:"fixed,omitempty"`
}

func newPlot(device, sensor string) *plot {
	return &plot{Series: "/devices/" + url.PathEscape(device) + "/series", Device: device, Sensor: sensor}
}

// Settings is the plot for an attribute.
func (p *plot) Settings() (string, error) {
	b, err := json.Marshal(p)
	return string(b), err
}

// plotOfPeriod shows the latest readings of a sensor, up to now or up to the last of them.
func plotOfPeriod(device string, latest *v1.Reading, period string, untilLast bool) (*plot, error) {
	p := newPlot(device, latest.Sensor)
	p.Boolean = isBoolean(latest)
	end := latest.Time.Time()
	p.Latest = end.UnixMilli()
	p.Old = time.Since(end) > time.Hour
	if !untilLast {
		end = time.Now()
		p.Now = end.UnixMilli()
	}
	if period == "" {
		p.Before = readingsPlotted
		return p, nil
	}
	length, err := duration.Parse(period)
	if err != nil || length < time.Second || length > 366*24*time.Hour {
		return nil, failure(http.StatusBadRequest, "Invalid period %.40q: use a duration from 1s to 366d, such as 6h or 7d.", period)
	}
	p.From, p.To = end.Add(-length).UnixMilli(), end.UnixMilli()
	return p, nil
}

func isBoolean(r *v1.Reading) bool { return r != nil && r.Quality&telemetry.QualityBool != 0 }

// plotAround shows the readings before and after the opening of an anomaly.
func plotAround(device, sensor string, a *v1.Anomaly) *plot {
	p := newPlot(device, sensor)
	p.From, p.Before, p.Limit, p.Anomaly = a.Opened.Time().UnixMilli(), readingsPlotted/4, readingsPlotted/2, a.ID
	p.Rule = a.Rule != ""
	if a.Threshold != nil && a.Sensor == sensor && strings.HasPrefix(a.Detail, sensor+" is ") { // not that of a computed value
		p.Thresholds = []threshold{{Rule: a.Rule, Value: *a.Threshold}}
	}
	return p
}

// series is the Series of static/plot.js.
type series struct {
	Rows      [][6]v1.Float `json:"rows"`              // time in milliseconds, value, expected, low, high, score
	Learning  v1.Float      `json:"learning"`          // time of the last of them that came during the warm-up, or null
	Rollups   bool          `json:"rollups,omitempty"` // the first rows stand for expired readings
	Invalid   bool          `json:"invalid,omitempty"` // readings were left out
	Omitted   int           `json:"omitted,omitempty"` // readings that downsampling has dropped
	Whole     bool          `json:"whole"`
	More      bool          `json:"more"`
	Next      string        `json:"next"`
	Anomalies []v1.Anomaly  `json:"anomalies"`
	Peers     []peerLine    `json:"peers"`
	Problem   string        `json:"problem,omitempty"` // why rollups, anomalies or peers are missing
}

type peerLine struct {
	Device string        `json:"device"`
	Rows   [][2]v1.Float `json:"rows"` // time, mean
}

func milliseconds(t v1.Time) v1.Float { return v1.Float(t) / 1000 }

// readSeries takes the parameters of GET /api/v1/devices/{id}/expected, and peers.
func readSeries(v *visit) (answer, error) {
	id, query := v.r.PathValue("id"), v.r.URL.Query()
	if name := query.Get("comparison"); name != "" {
		return readPeerBand(v, name, id, query)
	}
	peers := query.Get("peers")
	query.Del("peers")
	list, err := get[v1.ExpectedList](v, "/api/v1/devices/"+url.PathEscape(id)+"/expected", query)
	if err != nil {
		return nil, err
	}
	out := series{Rows: make([][6]v1.Float, 0, len(list.Readings)), Learning: v1.Float(math.NaN()), Whole: list.Whole, More: list.More, Next: list.Next, Peers: []peerLine{}}
	out.Omitted = list.Omitted
	for _, r := range list.Readings {
		if r.Invalid {
			out.Invalid = true
			continue
		}
		out.Rows = append(out.Rows, [...]v1.Float{milliseconds(r.Time), r.Value, r.Expected, r.Low, r.High, v1.Float(r.Score)})
		if r.Warmup {
			out.Learning = milliseconds(r.Time)
		}
	}
	of := url.Values{"device": {id}, "limit": {strconv.Itoa(anomaliesPlotted)}, "to": {query.Get("to")}}
	if list.More && len(list.Readings) > 0 {
		of.Set("to", (list.Readings[len(list.Readings)-1].Time + 1).String())
	}
	anomalies, err := readAnomalies(v, of)
	out.Anomalies = anomalies.Anomalies
	err = errors.Join(err, out.prependRollups(v, id, query))
	if peers != "" && len(list.Readings) > 1 {
		err = errors.Join(err, out.readPeers(v, peers, query.Get("sensor"), list.Readings))
	}
	if err != nil {
		out.Problem = detail(err)
	}
	return asJSON{out}, nil
}

// readPeers adds the means of other devices over the time of some readings.
func (s *series) readPeers(v *visit, peers, sensor string, of []v1.ExpectedReading) error {
	from, to := of[0].Time, of[len(of)-1].Time+1
	step := max(to.Time().Sub(from.Time())/time.Duration(min(len(of), readingsPlotted/2)), time.Millisecond).Truncate(time.Millisecond)
	list, err := get[v1.DeviceBucketList](v, "/api/v1/readings", url.Values{
		"devices": {peers}, "sensor": {sensor}, "from": {from.String()}, "to": {to.String()}, "step": {step.String()}, "agg": {"avg"}, "limit": {strconv.Itoa(2 * readingsPlotted * peersShown)},
	})
	for _, b := range list.Buckets {
		i := slices.IndexFunc(s.Peers, func(p peerLine) bool { return p.Device == b.DeviceID })
		if i < 0 {
			i, s.Peers = len(s.Peers), append(s.Peers, peerLine{Device: b.DeviceID})
		}
		if b.Avg != nil && b.Sensor == sensor {
			s.Peers[i].Rows = append(s.Peers[i].Rows, [...]v1.Float{milliseconds(b.Time + v1.Time(step.Microseconds()/2)), *b.Avg})
		}
	}
	return err
}
