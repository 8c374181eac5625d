package tier

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// Span is a period in which a file has readings. With only a minimum and a maximum, one device with a wrong clock would
// send every query to every file.
type Span struct {
	First, Last int64    // inclusive
	Devices     []uint32 // sorted hashes; empty if any device may have readings
}

const (
	// Future spans can overlap queries of local data, so they list more devices than past ones.
	futureDevicesMax = 256
	pastDevicesMax   = 16
	// hashesMax bounds the lists of all spans of a file to 2 KiB.
	hashesMax = 512
	// spansMax bounds the spans with a list of devices, and those without, outside the expected period.
	spansMax = 16
	// tolerance covers ordinary delays and clock errors.
	tolerance = 10 * 60 * 1_000_000
	// A cell covers 2^cellShift microseconds, 72 minutes, and is widened when there are more than cellsMax.
	cellShift = 32
	cellsMax  = 4096
)

func hashOf(device string) uint32 { return uint32(xxh3.HashString(device)) }

func (s *Span) hasAny(devices []string) bool {
	return slices.ContainsFunc(devices, func(device string) bool {
		_, found := slices.BinarySearch(s.Devices, hashOf(device))
		return found || len(s.Devices) == 0
	})
}

func (s *Span) extend(first, last int64) { s.First, s.Last = min(s.First, first), max(s.Last, last) }

func emptySpan() Span { return Span{First: math.MaxInt64, Last: math.MinInt64} }

// TimesIn returns inclusive bounds of the spans that overlap [from, to) and may have one of the devices. nil selects all devices.
func TimesIn(spans []Span, devices []string, from, to int64) (first, last int64, ok bool) {
	found := emptySpan()
	for i := range spans {
		if s := &spans[i]; s.Last >= from && s.First < to && (devices == nil || s.hasAny(devices)) {
			found.extend(s.First, s.Last)
		}
	}
	return found.First, found.Last, found.First <= found.Last
}

// AppendSpans encodes spans as the catalog does.
func AppendSpans(b []byte, spans []Span) []byte { return appendList(b, spans, appendSpan) }

// ReadSpans is the inverse of AppendSpans. Errors latch in r.
func ReadSpans(r *wire.Reader) []Span { return readList(r, readSpan) }

// SpanBuilder summarizes the times of readings. Those in the expected period form one span. Others are counted in cells of
// time, which are joined across the shortest gaps.
type SpanBuilder struct {
	from, to int64
	expected Span
	cells    map[int64]*Span
	shift    int

	device string // of the latest outlier
	hash   uint32
	key    int64
	cell   *Span // nil before the first outlier of a device
}

// NewSpanBuilder expects most readings between two times.
func NewSpanBuilder(from, to int64) *SpanBuilder {
	return &SpanBuilder{from: from - tolerance, to: to + tolerance, expected: emptySpan(), cells: map[int64]*Span{}, shift: cellShift}
}

// Expects reports whether all times of a period belong to one span, so that adding its ends is enough.
func (b *SpanBuilder) Expects(first, last int64) bool { return b.from <= first && last <= b.to }

// Add includes a reading. Those of a device should be consecutive.
func (b *SpanBuilder) Add(device string, at int64) {
	if b.Expects(at, at) {
		b.expected.extend(at, at)
		return
	}
	if b.cell == nil || device != b.device {
		b.device, b.hash = device, hashOf(device)
		b.enter(at)
	} else if b.keyOf(at) != b.key {
		b.enter(at)
	}
	b.cell.extend(at, at)
}

// keyOf counts cells from the ends of the expected period, so that none reaches across it.
func (b *SpanBuilder) keyOf(at int64) int64 {
	if at < b.from {
		return -1 - int64(uint64(b.from-at)>>b.shift)
	}
	return int64(uint64(at-b.to) >> b.shift)
}

// enter adds the current device to the cell of a time.
func (b *SpanBuilder) enter(at int64) {
	for len(b.cells) >= cellsMax {
		b.widen()
	}
	b.key = b.keyOf(at)
	if b.cell = b.cells[b.key]; b.cell == nil {
		b.cell = &Span{First: at, Last: at, Devices: []uint32{b.hash}}
		b.cells[b.key] = b.cell
	} else if i, found := slices.BinarySearch(b.cell.Devices, b.hash); !found && len(b.cell.Devices) > 0 {
		b.cell.Devices = slices.Insert(b.cell.Devices, i, b.hash)
		b.limit(b.cell)
	}
}

func (b *SpanBuilder) limit(s *Span) {
	if len(s.Devices) > futureDevicesMax || s.First < b.from && len(s.Devices) > pastDevicesMax {
		s.Devices = nil
	}
}

func (b *SpanBuilder) join(s, other *Span) {
	s.extend(other.First, other.Last)
	if len(s.Devices) == 0 || len(other.Devices) == 0 {
		s.Devices = nil
		return
	}
	s.Devices = append(s.Devices, other.Devices...)
	slices.Sort(s.Devices)
	s.Devices = slices.Compact(s.Devices)
	b.limit(s)
}

func (b *SpanBuilder) widen() {
	narrow := b.cells
	b.cells = map[int64]*Span{}
	b.shift++
	for _, s := range narrow {
		if wide := b.cells[b.keyOf(s.First)]; wide != nil {
			b.join(wide, s)
		} else {
			b.cells[b.keyOf(s.First)] = s
		}
	}
}

// cluster joins ascending cells into at most spansMax spans.
func (b *SpanBuilder) cluster(cells []*Span) (spans []Span) {
	gap := func(i int) int64 {
		if cells[i-1].Last < b.from && cells[i].First > b.to {
			return math.MaxInt64
		}
		return cells[i].First - cells[i-1].Last
	}
	var gaps []int64
	for i := 1; i < len(cells); i++ {
		gaps = append(gaps, gap(i))
	}
	slices.Sort(gaps)
	joined := int64(1) << cellShift
	if len(gaps) >= spansMax {
		joined = max(joined, gaps[len(gaps)-spansMax])
	}
	for i, cell := range cells {
		if i > 0 && gap(i) <= joined {
			b.join(&spans[len(spans)-1], cell)
		} else {
			spans = append(spans, *cell)
		}
	}
	return spans
}

// Spans ends the work and returns the spans in order of time.
func (b *SpanBuilder) Spans() []Span {
	// The backlog of a fleet is kept apart from single devices, whose spans would otherwise lose their lists.
	var listed, crowded []*Span
	for _, key := range slices.Sorted(maps.Keys(b.cells)) {
		if cell := b.cells[key]; len(cell.Devices) > 0 {
			listed = append(listed, cell)
		} else {
			crowded = append(crowded, cell)
		}
	}
	spans := b.cluster(listed)
	slices.SortStableFunc(spans, func(x, y Span) int { return cmp.Compare(len(x.Devices), len(y.Devices)) })
	hashes := 0
	for i := range spans {
		if hashes += len(spans[i].Devices); hashes > hashesMax {
			spans[i].Devices = nil
		}
		spans[i].Devices = slices.Clone(spans[i].Devices) // without spare capacity
	}
	spans = append(spans, b.cluster(crowded)...)
	if b.expected.First <= b.expected.Last {
		spans = append(spans, b.expected)
	}
	slices.SortFunc(spans, func(x, y Span) int { return cmp.Or(cmp.Compare(x.First, y.First), cmp.Compare(x.Last, y.Last)) })
	return spans
}
