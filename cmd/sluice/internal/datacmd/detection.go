package datacmd

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/importreport"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/seriesfile"
	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// detection is a file with what the detector says of it. The file is read twice, for its devices, sensors and the
// order of its times, and to score it: nothing grows with its rows.
type detection struct {
	src      *datafile.File
	sensors  []string
	devices  []string
	sensor   map[string]int
	device   map[string]int
	ranges   []*anomalies.Range // of the sensors, nil where none is known
	rows     int64
	late     int  // rows older than one before them
	unwound  bool // see unwinder
	progress *progress.Meter

	minChanges []float64       // of the sensors
	peers      *fileComparison // nil unless devices are compared

	readings, series int
	judged           bool // a row was behind the warm-up
	found            []telemetry.Anomaly
	plotted          *panels // nil for none
}

// detectRow is a line of the file; sensors are in the order of their names in
// detection.sensors.
type detectRow struct {
	number int64 // in the file, from 0
	line   int64
	time   int64 // as the file has it
	shift  int64 // for the detector, see unwinder
	device int
	bad    string
	lost   bool      // no time: nothing of it could be used
	values []float64 // NaN is no value

	verdicts []anomaly.Verdict // of the values, as long as values
	shares   []float64
	evidence *anomaly.Evidence // nil unless an alert is told
	joint    anomaly.DeviceVerdict
	top      int // sensor, -1 for none
}

// read finds out what the file has.
func (c *DetectCmd) read() (*detection, error) {
	opt, err := c.options(c.Value)
	if err != nil {
		return nil, err
	}
	comparison, err := c.comparison()
	if err != nil {
		return nil, err
	}
	opt.Judge, opt.Spool, opt.Flatten = true, true, true
	open := datafile.Open
	if comparison != nil {
		open, opt.Attributes = seriesfile.Open, comparison.By // also finds the column of the device
	}
	src, err := open(opt)
	if err != nil {
		return nil, err
	}
	for _, n := range src.Notes {
		fmt.Fprintln(output.Stderr, n)
	}
	f := &detection{src: src, peers: comparison, sensor: map[string]int{}, device: map[string]int{}}
	f.progress = progress.Start(c.JSON, "reading the file")
	defer f.progress.Stop()
	if err := f.survey(c.Time != datafile.NoTime); err != nil {
		src.Close()
		return nil, err
	}
	return f, nil
}

// progressRows are read between two updates of the progress.
const progressRows = 4096

// survey numbers devices and sensors, reports what is bad, and looks whether the rows are in the order of time.
func (f *detection) survey(wanted bool) error {
	report := &importreport.Lines{W: f.progress, Unit: f.src.Unit(), What: "with skipped data"}
	var plain, wound order
	var clock unwinder
	relative, counted := true, false
	err := f.each(func(r *detectRow, row *datafile.Row) error {
		for _, b := range row.Bad {
			report.Bad(row.Line, b)
		}
		if f.rows++; f.rows%progressRows == 0 {
			f.progress.Set(0, 0, output.Count(f.rows)+" rows")
		}
		counted, relative = !row.Timed, relative && r.time <= relativeMax
		if !r.lost && f.peers != nil {
			f.peers.survey(f, r, row)
		}
		if !r.lost {
			plain.add(r.time, r.line)
			wound.add(r.time+clock.shiftOf(r.time), r.line)
		}
		return nil
	})
	if err != nil {
		return err
	}
	f.progress.Stop()
	report.End()
	if counted && wanted {
		fmt.Fprintln(output.Stderr, "no time column found, assuming one line per minute: specify the column with --time and its format with --time-layout")
	}
	if len(f.devices) == 1 && relative && clock.runs > 0 {
		f.unwound, plain = true, wound
		fmt.Fprintf(output.Stderr, "timestamps restart: reading the file as %s consecutive runs\n", output.Count(clock.runs+1))
	}
	if f.late = plain.late; f.late > 0 {
		fmt.Fprintf(output.Stderr, "%s lines are out of order, starting at line %d: scoring in time order\n", output.Count(f.late), plain.first)
	}
	return nil
}

// order counts the rows that are older than one before them.
type order struct {
	any   bool
	at    int64
	late  int
	first int64 // line
}

func (o *order) add(at, line int64) {
	if o.any && at < o.at {
		if o.late++; o.late == 1 {
			o.first = line
		}
	}
	if !o.any || at > o.at {
		o.any, o.at = true, at
	}
}

// relativeMax is the end of times that count from the start of something, in microseconds: a year.
const relativeMax = 365 * 24 * 3600 * 1_000_000

// unwinder lets a clock that counts from a start go on where it begins again, as in a file of several
// runs: they would be read as one at the same time.
type unwinder struct {
	begun                    bool
	first, last, step, shift int64
	runs                     int // behind the first one
}

func (u *unwinder) shiftOf(t int64) int64 {
	switch {
	case !u.begun:
		u.begun, u.first = true, t
	case t > u.last:
		u.step = t - u.last
	case t < u.last && t <= u.first && u.step > 0:
		u.shift += u.last - t + u.step
		u.runs++
	}
	u.last = t
	return u.shift
}

// countedStep is the time that a line without one is given, microseconds.
const countedStep = 60 * 1_000_000

// each reads all rows in the order of the file. What do is given is overwritten by the next one.
func (f *detection) each(do func(*detectRow, *datafile.Row) error) error {
	rows, err := f.src.Rows()
	if err != nil {
		return err
	}
	defer rows.Close()
	var row datafile.Row
	var r detectRow
	var clock unwinder
	for n := int64(0); ; {
		if err := rows.Next(&row); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if row.Blank {
			continue
		}
		if row.Err != nil {
			row.Bad = append(row.Bad[:0], row.Err.Error())
		}
		if !row.Timed {
			row.Time = n * countedStep
		}
		r = detectRow{number: n, line: row.Line, time: row.Time, bad: strings.Join(row.Bad, "; "), lost: len(row.Bad) > 0 && len(row.Values) == 0, top: -1, values: r.values[:0], verdicts: r.verdicts}
		f.fill(&r, &row)
		if f.unwound && !r.lost {
			r.shift = clock.shiftOf(r.time)
		}
		if err := do(&r, &row); err != nil {
			return err
		}
		n++
	}
}

// fill gives a row its device and its values, and both their numbers.
func (f *detection) fill(r *detectRow, row *datafile.Row) {
	if !r.lost {
		dev, ok := f.device[row.Device]
		if !ok {
			dev = len(f.devices)
			id := strings.Clone(row.Device)
			f.device[id] = dev
			f.devices = append(f.devices, id)
		}
		r.device = dev
	}
	for i := range row.Values {
		v := &row.Values[i]
		k, ok := f.sensor[v.Sensor]
		if !ok {
			k = len(f.sensors)
			f.sensor[v.Sensor] = k
			f.sensors = append(f.sensors, v.Sensor)
		}
		for len(r.values) <= k {
			r.values = append(r.values, math.NaN())
		}
		r.values[k] = v.Float()
	}
}

// at is the time of the row for the detector.
func (r *detectRow) at() int64 { return r.time + r.shift }

// scorer has the state of the devices.
type scorer struct {
	d       *anomaly.Detector
	devices []scoredDevice
	row     anomaly.Row
	message []anomaly.Reading
	scored  int64
}

type scoredDevice struct {
	monitor anomaly.Monitor
	open    map[anomaly.AlertKey]*telemetry.Anomaly
}

// detect scores every row as a shard scores a message, and prints each in the order of the file with what form
// makes, if it is there.
func (f *detection) detect(p anomaly.Params, out *bufio.Writer, form func(*bufio.Writer) func(*detectRow) error) error {
	s := &scorer{d: anomaly.New(p), devices: make([]scoredDevice, len(f.devices))}
	if form == nil {
		form = func(*bufio.Writer) func(*detectRow) error { return func(*detectRow) error { return nil } }
	}
	var err error
	if f.late > 0 {
		err = f.reorder(s, out, form)
	} else {
		show := form(out)
		err = f.each(func(r *detectRow, _ *datafile.Row) error {
			if !r.lost {
				f.score(s, r)
			}
			return show(r)
		})
	}
	if err != nil {
		return err
	}
	for i := range s.devices {
		d := &s.devices[i]
		for _, key := range slices.Sorted(maps.Keys(d.open)) {
			f.end(d.open[key], 0, anomaly.EndUnknown)
		}
		f.series += d.monitor.Len()
	}
	if slices.SortStableFunc(f.found, oldestFirst); f.peers != nil {
		f.found = f.peers.conclude(f.found)
		slices.SortStableFunc(f.found, oldestFirst)
	}
	return nil
}

func oldestFirst(a, b telemetry.Anomaly) int {
	return cmp.Or(cmp.Compare(a.Opened, b.Opened), strings.Compare(a.Device, b.Device), strings.Compare(a.ID, b.ID))
}

func (f *detection) score(s *scorer, r *detectRow) {
	if s.scored++; s.scored%progressRows == 0 {
		f.progress.Set(s.scored, f.rows, output.Count(s.scored)+" rows")
	}
	f.step(s, r)
	f.follow(s, r)
	if f.peers != nil {
		f.peers.observe(f, r)
	}
	if f.plotted != nil {
		f.plotted.add(r, len(f.sensors))
	}
}

// step is one message.
func (f *detection) step(s *scorer, r *detectRow) {
	s.message = s.message[:0]
	for k, x := range r.values {
		if x == x {
			s.message = append(s.message, anomaly.Reading{Sensor: uint32(k), Value: x})
		}
	}
	m, row := &s.devices[r.device].monitor, &s.row
	m.Begin(row, s.message)
	r.verdicts = append(r.verdicts[:0], make([]anomaly.Verdict, len(r.values))...)
	for _, x := range s.message {
		f.readings++
		m.SetMinChange(x.Sensor, f.minChanges[x.Sensor])
		r.verdicts[x.Sensor] = *m.Add(s.d, row, r.at(), x)
		f.exceed(row, int(x.Sensor), x.Value)
	}
	r.joint = m.Finish(s.d, row, r.at())
	f.judged = f.judged || !r.joint.Warmup
	if row.Len() != len(s.message) || r.joint.Top < 0 {
		return // no sensor stands out
	}
	for i, x := range s.message { // a lasting fault is shown with the band from before it
		v, held := &r.verdicts[x.Sensor], row.Verdict(i)
		v.Expected, v.Low, v.High = held.Expected, held.Low, held.High
	}
	r.top = int(s.message[r.joint.Top].Sensor)
	if r.joint.Alert == anomaly.Opened || r.joint.Alert == anomaly.Updated {
		r.evidence = row.Evidence()
	}
	if len(s.message) > 1 && r.joint.Score > 0 {
		r.shares = make([]float64, len(r.values))
		for i, x := range s.message {
			r.shares[x.Sensor] = row.Share(i)
		}
	}
}

// follow moves the device's anomalies along.
func (f *detection) follow(s *scorer, r *detectRow) {
	d := &s.devices[r.device]
	for _, c := range s.row.Changes() {
		switch c.Transition {
		case anomaly.Closed:
			f.end(d.open[c.Key], r.at(), c.End)
			delete(d.open, c.Key)
			continue
		case anomaly.Opened:
			if d.open == nil {
				d.open = map[anomaly.AlertKey]*telemetry.Anomaly{}
			}
			d.open[c.Key] = &telemetry.Anomaly{Device: f.devices[r.device], Opened: r.at()}
		}
		anomalies.DescribeChange(d.open[c.Key], &c, &s.row, f.sensors[c.Evidence.Sensor], func(i int) string { return f.sensors[s.message[i].Sensor] })
	}
}

// end lists an anomaly, if there is one. A time of 0 leaves it open.
func (f *detection) end(a *telemetry.Anomaly, time int64, reason anomaly.End) {
	if a != nil {
		a.Closed = time
		a.EndReason = anomalies.EndReasonOf(reason)
		f.found = append(f.found, *a)
	}
}
