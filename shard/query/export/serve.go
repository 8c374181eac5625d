package export

import (
	"context"
	"maps"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// Shard is the devices and readings of one shard.
type Shard interface {
	scan.Source
	// Select returns the sorted IDs of the known devices among ids or, without any, of those that match an expression.
	Select(ids []string, where string, now int64) ([]string, error)
	// EachAttribute visits the attributes of devices, given by their positions. state marks a text state that has changed.
	// visit must not block.
	EachAttribute(ids []string, visit func(device int, name, value string, state bool))
}

// devicesAtOnce have their attributes read together.
const devicesAtOnce = 256

// Serve answers the request of a Reader.
func Serve(ctx context.Context, shard Shard, body []byte, write func(frame []byte) error) error {
	r, err := decodeRequest(body)
	if err != nil {
		return err
	}
	ids, err := shard.Select(r.IDs, r.Where, r.Now)
	if err != nil {
		return err
	}
	slices.Sort(r.Attributes)
	s := server{shard: shard, request: r, write: write}
	first, begun := slices.BinarySearch(ids, r.Start.Device)
	if begun {
		if err := s.serve(ctx, ids[first:first+1], max(r.Readings.From, r.Start.Time)); err != nil {
			return err
		}
		first++
	}
	return s.serve(ctx, ids[first:], r.Readings.From)
}

type server struct {
	shard   Shard
	request *Request
	write   func([]byte) error

	states map[scan.Ref]state // at the start of the range
	// attributes holds the encoded attributes of the devices from the position first.
	attributes [devicesAtOnce][]byte
	first      int
}

type state struct {
	text  string
	known bool
}

// The kinds of an attribute in a frame.
const (
	kindConstant = iota
	kindState
	kindUnknownState
)

func (s *server) serve(ctx context.Context, ids []string, from int64) error {
	readings := s.request.Readings
	readings.Devices, readings.From = ids, from
	if err := s.addStates(ctx, &readings); err != nil {
		return err
	}
	s.first = -devicesAtOnce
	var frame []byte
	return s.shard.Scan(ctx, &readings, func(slice *scan.Slice) error {
		if slice.Device >= s.first+devicesAtOnce {
			s.encodeAttributes(ids, slice.Device)
		}
		frame = wire.AppendString(frame[:0], ids[slice.Device])
		frame = slice.Append(wire.AppendString(frame, s.attributes[slice.Device-s.first]))
		return s.write(frame)
	})
}

func (s *server) eachAttribute(ids []string, visit func(device int, name, value string, state bool)) {
	if !s.request.AllAttributes && len(s.request.Attributes) == 0 {
		return
	}
	s.shard.EachAttribute(ids, func(device int, name, value string, state bool) {
		if _, named := slices.BinarySearch(s.request.Attributes, name); named || s.request.AllAttributes {
			visit(device, name, value, state)
		}
	})
}

// addStates extends a scan to the text states that are attribute columns, and finds their texts at its start.
func (s *server) addStates(ctx context.Context, r *scan.Request) error {
	lookup := scan.Lookup{From: math.MinInt64, To: r.From, Count: 1, Include: telemetry.QualityText}
	names, work := map[string]bool{}, background.Query()
	for ids := range slices.Chunk(r.Devices, devicesAtOnce) {
		s.eachAttribute(ids, func(device int, name, _ string, state bool) {
			if state {
				lookup.Series = append(lookup.Series, scan.Ref{Device: ids[device], Sensor: name})
				names[name] = true
			}
		})
		work.Yield()
	}
	if s.states = map[scan.Ref]state{}; len(names) == 0 {
		return nil
	}
	r.Include |= telemetry.QualityText
	if !r.Sensors.All() {
		r.Sensors.Names = slices.AppendSeq(slices.Clone(r.Sensors.Names), maps.Keys(names))
		slices.Sort(r.Sensors.Names)
	}
	found, err := scan.Nearest(ctx, s.shard, lookup)
	for i, readings := range found {
		var key telemetry.Key
		if len(readings) > 0 {
			key = telemetry.ParseKey(readings[0].Name)
		}
		s.states[lookup.Series[i]] = state{key.Text, key.IsText}
	}
	return err
}

func (s *server) encodeAttributes(ids []string, first int) {
	s.first, ids = first, ids[first:min(len(ids), first+devicesAtOnce)]
	for i := range s.attributes {
		s.attributes[i] = s.attributes[i][:0]
	}
	s.eachAttribute(ids, func(device int, name, value string, isState bool) {
		kind := byte(kindConstant)
		if isState {
			start := s.states[scan.Ref{Device: ids[device], Sensor: name}]
			if value, kind = start.text, kindUnknownState; start.known {
				kind = kindState
			}
		}
		b := wire.AppendString(append(s.attributes[device], kind), name)
		s.attributes[device] = wire.AppendString(b, value)
	})
}

// ServeNames answers the request of Reader.EachAttributeName. As in all releases, an export by device ID has no column for
// a changed state that it has as rows, unless the request names it.
func ServeNames(ctx context.Context, shard Shard, body []byte, write func(frame []byte) error) error {
	r, err := decodeRequest(body)
	if err != nil {
		return err
	}
	all, err := shard.Select(r.IDs, r.Where, r.Now)
	if err != nil {
		return err
	}
	work := background.Query()
	for ids := range slices.Chunk(all, devicesAtOnce) {
		lists := make([][]byte, len(ids))
		shard.EachAttribute(ids, func(device int, name, _ string, changed bool) {
			hasRows := changed && r.Readings.Selects(telemetry.Key{Sensor: name, IsText: true}.String())
			if len(r.IDs) == 0 || !hasRows || slices.Contains(r.Attributes, name) {
				lists[device] = wire.AppendString(lists[device], name)
			}
		})
		devices := map[string]uint64{}
		for _, list := range lists {
			devices[string(list)]++
		}
		for list, n := range devices {
			if err := write(append(wire.AppendUint(nil, n), list...)); err != nil {
				return err
			}
		}
		if work.Yield(); ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return nil
}
