package export

import (
	"errors"
	"fmt"
	"math"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// WriteFunc receives consecutive readings of a device, which are ordered by time, name and arrival. Readings with the same
// time come in one call. It must not keep the map or the list.
type WriteFunc func(device string, attributes map[string]string, points []store.Point) error

// rowDecoder turns frames into rows.
type rowDecoder struct {
	request *Request
	write   WriteFunc
	slices  func(*scan.Slice) error // replaces write

	device     string
	attributes map[string]string
	states     map[string]bool // the attributes that follow readings

	slice    scan.Slice
	selected []bool // by series
	order    []scan.Position
	points   []store.Point
}

func newRowDecoder(r *Request, write WriteFunc) *rowDecoder {
	return &rowDecoder{request: r, write: write, attributes: map[string]string{}, states: map[string]bool{}}
}

func (d *rowDecoder) decode(device string, in *wire.Reader) error {
	attributes := wire.NewReader(in.Blob())
	if device != d.device {
		d.device = device
		d.readAttributes(attributes)
	}
	d.slice.Read(in, &d.request.Readings)
	if err := errors.Join(in.Err(), attributes.Err()); err != nil {
		return fmt.Errorf("decode readings of device %s: %w", device, err)
	}
	if d.slices != nil {
		return d.slices(&d.slice)
	}
	if d.listPoints(); len(d.order) == 0 {
		return nil
	}
	d.request.Start = Position{device, d.order[len(d.order)-1].Time + 1}
	rest := d.points
	if len(d.states) > 0 {
		var err error
		if rest, err = d.followStates(rest); err != nil {
			return err
		}
	}
	_, err := d.writeBefore(rest, math.MaxInt64)
	return err
}

func (d *rowDecoder) readAttributes(in *wire.Reader) {
	clear(d.attributes)
	clear(d.states)
	for in.Len() > 0 && in.Err() == nil {
		kind, name, value := in.Byte(), in.String(), in.String()
		if kind != kindConstant {
			d.states[name] = true
		}
		if kind != kindUnknownState {
			d.attributes[name] = value
		}
	}
}

// listPoints omits the texts that were only read for the attributes.
func (d *rowDecoder) listPoints() {
	d.selected, d.points = d.selected[:0], d.points[:0]
	for i := range d.slice.Series {
		d.selected = append(d.selected, d.request.Readings.Selects(d.slice.Series[i].Name))
	}
	d.order = d.slice.ByTime(d.order)
	for _, at := range d.order {
		if s, i := &d.slice.Series[at.Series], at.Index; d.selected[at.Series] {
			d.points = append(d.points, store.Point{
				Time: at.Time, Received: s.Received[i], Sensor: s.Name, Value: s.Values[i], Score: s.Scores[i], Quality: s.Qualities[i],
			})
		}
	}
}

// followStates writes the points before the last change of a state, and returns the others.
func (d *rowDecoder) followStates(points []store.Point) (_ []store.Point, err error) {
	keys := make([]*telemetry.Key, len(d.slice.Series))
	for i := range keys {
		if key := telemetry.ParseKey(d.slice.Series[i].Name); d.states[key.Sensor] && key.Status == telemetry.StatusGood {
			keys[i] = &key
		}
	}
	d.order = d.slice.ByArrival(d.order)
	for _, at := range d.order {
		key := keys[at.Series]
		if key == nil {
			continue
		}
		if text, known := d.attributes[key.Sensor]; known == key.IsText && text == key.Text {
			continue
		}
		if points, err = d.writeBefore(points, at.Time); err != nil {
			return nil, err
		}
		if d.attributes[key.Sensor] = key.Text; !key.IsText {
			delete(d.attributes, key.Sensor)
		}
	}
	return points, nil
}

func (d *rowDecoder) writeBefore(points []store.Point, time int64) (rest []store.Point, err error) {
	n := 0
	for n < len(points) && points[n].Time < time {
		n++
	}
	if n > 0 {
		err = d.write(d.device, d.attributes, points[:n])
	}
	return points[n:], err
}
