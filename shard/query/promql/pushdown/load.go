package pushdown

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/store/scan"
)

// Query selects the series of an expression.
type Query struct {
	Selectors []Selector
	Named     []string // labels that are included even if they are omitted by default
	OnlyNamed bool     // the result does not depend on other attributes
	SeriesMax int      // bounds the untracked sensors of one device
	Silences  *Silences
}

// DeviceIDs returns the sorted IDs of the only devices that can match, or nil if a selector does not enumerate them.
func (q *Query) DeviceIDs() (all []string) {
	for _, s := range q.Selectors {
		ids := DeviceIDs(s.Matchers)
		if ids == nil {
			return nil
		}
		all = append(all, ids...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Consumer receives the outcome of Load. An error from a method ends the load.
type Consumer interface {
	// Device takes over all series of one device that have samples. It must not retain the list.
	Device(context.Context, []*Series) error
	// Reserve reports the memory that the load holds, and the samples of the current device. It may block.
	Reserve(ctx context.Context, bytes, samples int) error
	// Warn reports that the result may be incomplete or approximate.
	Warn(error)
}

// Load passes the selected series of a shard to a consumer, device by device. Devices whose latest values suffice come first.
// The others share one scan.
func Load(ctx context.Context, shard Shard, q *Query, consumer Consumer) error {
	l := &loader{
		shard: shard, query: q, consumer: consumer, horizon: time.Now().Add(time.Hour).UnixMilli(),
		work: background.Query(), search: sensorSearch{source: shard},
	}
	for i := range q.Selectors {
		m := newMatcher(q.Selectors[i].Matchers, labelChoice{named: q.Named, onlyNamed: q.OnlyNamed})
		m.cacheMax /= len(q.Selectors)
		l.selections = append(l.selections, &selection{Selector: &q.Selectors[i], matcher: m, position: i, names: map[string]bool{}})
	}
	if past := shard.Past; past != nil && len(q.Selectors) > 0 {
		l.past = past
		l.attributes = q.namedAttributes()
	}
	if err := l.loadLatest(ctx); err != nil {
		return err
	}
	if err := l.addDeleted(ctx); err != nil {
		return err
	}
	if err := l.loadStored(ctx); err != nil {
		return err
	}
	for _, s := range l.selections {
		if s.doubtful.Device != "" {
			consumer.Warn(fmt.Errorf("sensor %q of device %s has a shortened name, and its last labels are unknown: it may be missing or in the wrong group",
				s.doubtful.Sensor, s.doubtful.Device))
		}
	}
	if l.approximate {
		consumer.Warn(errApproximate)
	}
	return nil
}

// loader is one call of Load.
type loader struct {
	shard      Shard
	query      *Query
	consumer   Consumer
	selections []*selection
	horizon    int64 // Device.Newest is not trusted for later times, because it ignores readings far in the future
	work       *background.Work
	search     sensorSearch

	stored      []string // devices that need the store
	approximate bool

	current        []*Series // of the current device
	bytes, samples int       // of the current device
	unreported     int       // bytes since the latest Reserve

	waiting      []*Series    // of the devices that wait for a lookup
	outage       *scan.Outage // nil before the first lookup
	waitingBytes int

	past       Past               // may be nil
	deleted    map[string]*Device // that the query includes
	attributes []string           // that the query names, until a move is reported

	totals interpret.Totals
	heldBy *sensor.Declaration // see holdOf
	hold   int64
	warned []string
}

// selection is the state of one selector.
type selection struct {
	*Selector
	*matcher
	position int
	names    map[string]bool    // the sensors to scan; nil if they are many or unknown
	found    []*Series          // of the current device
	bySensor map[string]*Series // found, if it is long
	declared bool               // a matching series has a declaration
	warned   bool               // see reportIndirect
}

const (
	// scanNamesMax sensors are listed in a scan. More are selected by their metric.
	scanNamesMax = 64
	// reportBytes is the growth at which memory is reserved.
	reportBytes = 16 << 10
	// storedBytes is the memory of a device in the lists of a scan.
	storedBytes = 48
)

func (l *loader) loadLatest(ctx context.Context) error {
	ids := l.query.DeviceIDs()
	var devices []Device
	for cursor := uint32(0); ; {
		devices, cursor = l.shard.next(devices, ids, cursor)
		for i := range devices {
			if err := l.addLatest(ctx, &devices[i]); err != nil {
				return err
			}
		}
		if err := ctx.Err(); err != nil || cursor == 0 {
			return err
		}
		l.work.Yield()
	}
}

// addLatest delivers a device, or leaves it to the scan.
func (l *loader) addLatest(ctx context.Context, d *Device) error {
	l.reportMove(d)
	stored := false
	for _, s := range l.selections {
		if s.begin(d); (d.Full || d.Untracked && d.Newest >= s.Window.From-LookbackMin) && s.mayMatchDevice() {
			stored, s.names = true, nil
		}
		err := l.eachMatch(ctx, s, func(sensor *Sensor) error {
			s.addName(sensor.Name)
			if isDeclared(sensor.Declared) {
				s.declared = true
				l.reportIndirect(s, sensor)
				hold := l.holdOf(sensor.Declared)
				stored = stored || hold > 0 && s.Window.To-sensor.Time >= hold || IsCounterFunction(s.Function)
			}
			if stored = stored || !s.Window.NeedsOnlyLatest(sensor); stored {
				return nil
			}
			series, err := l.newSeries(ctx, s, sensor.Name)
			series.Samples = append(series.Samples, Sample{sensor.Time, sensor.Value})
			return err
		})
		if err != nil {
			return err
		}
	}
	list := l.endDevice()
	if !stored {
		return l.deliver(ctx, list)
	}
	for _, series := range list {
		series.Release()
	}
	l.stored = append(l.stored, d.ID)
	return nil
}

// retired reports whether a series is known to be stale at all steps.
func (l *loader) retired(s *selection, sensor *Sensor) bool {
	w, d := &s.Window, s.device
	newest := max(sensor.Time, d.Newest)
	if !w.Adaptive || !sensor.Known || newest >= w.From-LookbackMin || w.To > l.horizon {
		return false
	}
	hold := l.holdOf(sensor.Declared)
	return newest <= w.From-LookbackMax || hold > 0 && newest <= w.From-hold ||
		l.query.Silences.isStale(silence{Ref{Device: d.ID, Sensor: sensor.Name}, d.LastSeen, sensor.Time, hold}, w.From)
}

// eachMatch visits the matching sensors of the current device, while the matcher has their labels.
func (l *loader) eachMatch(ctx context.Context, s *selection, visit func(*Sensor) error) error {
	for i := range s.device.Sensors {
		sensor := &s.device.Sensors[i]
		if (len(s.ofLabels) > 0 || s.exactName == "") && ctx.Err() != nil { // a regular expression can take milliseconds
			return ctx.Err()
		}
		if !s.match(sensor.Name) || l.retired(s, sensor) {
			continue
		}
		if err := visit(sensor); err != nil {
			return err
		}
	}
	return nil
}

func (s *selection) addName(sensor string) {
	if s.names == nil || s.names[sensor] {
		return
	}
	if s.names[sensor] = true; len(s.names) > scanNamesMax {
		s.names = nil
	}
}

// newSeries adds the latest match of a selection to the current device.
func (l *loader) newSeries(ctx context.Context, s *selection, sensor string) (*Series, error) {
	series := seriesPool.Get().(*Series)
	series.Ref = Ref{Device: s.device.ID, Sensor: sensor}
	series.Selector = s.position
	series.Labels = labels.New(s.series...)
	s.found = append(s.found, series)
	return series, l.grow(ctx, loadingBytes+int(series.Labels.ByteSize()), 0)
}

// grow accounts for more data of the current device.
func (l *loader) grow(ctx context.Context, bytes, samples int) error {
	bytes += samples * SampleBytes
	l.bytes += bytes
	l.samples += samples
	if l.unreported += bytes; l.unreported < reportBytes {
		return nil
	}
	l.unreported = 0
	l.work.Yield()
	return l.consumer.Reserve(ctx, len(l.stored)*storedBytes+l.waitingBytes+l.bytes, l.samples)
}

// endDevice returns the series of the current device. The list is valid until the next call.
func (l *loader) endDevice() []*Series {
	l.current = l.current[:0]
	l.bytes, l.samples = 0, 0
	for _, s := range l.selections {
		Separate(s.found, l.consumer.Warn)
		l.current = append(l.current, s.found...)
		s.found, s.bySensor = s.found[:0], nil
	}
	return l.current
}

// deliver passes the complete series of one device to the consumer.
func (l *loader) deliver(ctx context.Context, list []*Series) error {
	kept := list[:0]
	for _, s := range list {
		if b := s.builder; b != nil && b.mixed != nil {
			l.warnOnce(b.mixed.Error())
		}
		if s.builder != nil && s.builder.counted {
			l.count(s)
		}
		if s.seal(); len(s.Samples) > 0 {
			kept = append(kept, s)
		} else {
			s.Release()
		}
	}
	if len(kept) == 0 {
		return nil
	}
	return l.consumer.Device(ctx, kept)
}
