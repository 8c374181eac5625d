package remotewrite

import (
	"errors"
	"fmt"
	"io"
	"math"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/series"
)

// Version is that of the protocol.
type Version int

// The versions: the messages prometheus.WriteRequest and io.prometheus.write.v2.Request.
const (
	V1 Version = 1
	V2 Version = 2
)

const (
	// payloadBytes ends a payload: enough for a block of the log, and far below what a payload may have.
	payloadBytes = 64 << 10
	rejectedMax  = 100     // reasons that are kept
	symbolsMax   = 1 << 20 // texts of a request of version 2: 16 MiB of headers for them
	labelsMax    = 1024    // of a series
	timeEnd      = 9246182400 * 1000
)

// staleMarker is the NaN by which Prometheus says that a series has ended.
const staleMarker = 0x7ff0000000000002

// Stats counts what a request has.
type Stats struct {
	Samples    int // read, with Stale and NotFinite
	Histograms int // read
	Exemplars  int // left out
	Stale      int // samples and histograms that only say that their series has ended
	NotFinite  int // NaN and infinities: no readings
	Rejected   int // samples and histograms that are not acceptable
}

// Accepted counts the acceptable samples and histograms of the payloads that Next has returned, or of the whole request
// once it has returned io.EOF. Stale markers and values that are not finite count: they were handled as specified.
type Accepted struct{ Samples, Histograms int }

// Rejection says why a series, or a sample of it, is not acceptable.
type Rejection struct {
	Series int // from 1
	Reason string
}

// Reader reads one request, by one goroutine.
type Reader struct {
	Stats    Stats
	Accepted Accepted

	pending  Accepted // Accepted with the payload at hand
	rest     []byte   // of the request
	version  Version
	symbols  [][]byte
	namer    *series.Namer
	merge    bool // series of one device and time share a message
	builder  telemetry.Builder
	number   int // of the series at hand
	device   string
	time     int64
	labels   [][]byte // name and value in turn
	scratch  []byte
	rejected []Rejection
}

// NewReader reads a request that is decompressed. Its bytes must stay as they are.
func NewReader(request []byte, version Version, rule series.Rule) *Reader {
	return &Reader{rest: request, version: version, namer: series.NewNamer(rule), merge: len(rule.Attributes) == 0}
}

// Errors of Next, for which a request will never be accepted.
var (
	ErrMalformed = errors.New("the request body is not the protobuf message specified by its Content-Type")
	ErrTooWide   = fmt.Errorf("more than %d symbols, or more than %d labels in one series", symbolsMax, labelsMax)
)

// Rejected lists what was not acceptable so far, the first 100.
func (r *Reader) Rejected() []Rejection { return r.rejected }

// Next appends the messages of the following series to dst as one payload, and gives the position of
// the first. io.EOF ends the request.
func (r *Reader) Next(dst []byte) (payload []byte, number int, err error) {
	if r.version == V2 && r.symbols == nil {
		if err := r.readSymbols(); err != nil {
			return dst, 0, err
		}
	}
	r.builder.Reset()
	r.device = ""
	field := protowire.Number(1)
	if r.version == V2 {
		field = 5
	}
	for r.builder.Len() < payloadBytes && len(r.rest) > 0 {
		num, _, value, n := consume(r.rest)
		if n < 0 {
			return dst, r.number, ErrMalformed
		}
		r.rest = r.rest[n:]
		if num != field {
			continue
		}
		r.number++
		if err := r.series(value); err != nil {
			return dst, r.number, err
		}
		if number == 0 && r.builder.Count() > 0 {
			number = r.number
		}
	}
	r.Accepted = r.pending
	if r.builder.Count() == 0 {
		return dst, r.number, io.EOF
	}
	return append(dst, r.builder.Payload()...), number, nil
}

// consume reads a field. value is that of one with a length, bits that of any other.
func consume(b []byte) (num protowire.Number, bits uint64, value []byte, n int) {
	num, kind, n := protowire.ConsumeTag(b)
	if n < 0 {
		return 0, 0, nil, n
	}
	var m int
	switch kind {
	case protowire.VarintType:
		bits, m = protowire.ConsumeVarint(b[n:])
	case protowire.Fixed64Type:
		bits, m = protowire.ConsumeFixed64(b[n:])
	case protowire.BytesType:
		value, m = protowire.ConsumeBytes(b[n:])
	default:
		m = protowire.ConsumeFieldValue(num, kind, b[n:])
	}
	if m < 0 {
		return 0, 0, nil, m
	}
	return num, bits, value, n + m
}

// fields calls f for each field of a message.
func fields(b []byte, f func(num protowire.Number, bits uint64, value []byte) error) error {
	for len(b) > 0 {
		num, bits, value, n := consume(b)
		if n < 0 {
			return ErrMalformed
		}
		if err := f(num, bits, value); err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}

// readSymbols collects the texts that labels refer to.
func (r *Reader) readSymbols() error {
	r.symbols = [][]byte{}
	return fields(r.rest, func(num protowire.Number, _ uint64, value []byte) error {
		if num == 4 {
			r.symbols = append(r.symbols, value)
		}
		if len(r.symbols) > symbolsMax {
			return ErrTooWide
		}
		return nil
	})
}

func (r *Reader) reject(count int, format string, args ...any) {
	r.Stats.Rejected += count
	if len(r.rejected) < rejectedMax {
		r.rejected = append(r.rejected, Rejection{r.number, fmt.Sprintf(format, args...)})
	}
}

// The fields of a TimeSeries: labels are 1 and samples 2 in both versions.
func (v Version) exemplars() protowire.Number  { return protowire.Number(2 + v) }
func (v Version) histograms() protowire.Number { return protowire.Number(5 - v) }

// series adds the readings of one series.
func (r *Reader) series(b []byte) error {
	r.labels = r.labels[:0]
	values := 0 // samples and histograms
	err := fields(b, func(num protowire.Number, bits uint64, value []byte) error {
		if len(r.labels) > 2*labelsMax {
			return ErrTooWide
		}
		switch num {
		case 1:
			if r.version == V2 {
				return r.references(bits, value)
			}
			return r.label(value)
		case 2, r.version.histograms():
			values++
		case r.version.exemplars():
			r.Stats.Exemplars++
		}
		return nil
	})
	if err != nil {
		return err
	}
	if len(r.labels)%2 != 0 {
		return ErrMalformed
	}
	metric := r.name("")
	if len(metric) == 0 {
		r.reject(values, "missing label __name__")
		return nil
	}
	if key := r.namer.Repeated(); key != "" {
		r.reject(values, "%s has duplicate label %s", metric, key)
		return nil
	}
	return fields(b, func(num protowire.Number, _ uint64, value []byte) error {
		switch num {
		case 2:
			return r.sample(value)
		case r.version.histograms():
			return r.histogram(value)
		}
		return nil
	})
}

// label reads a label of version 1.
func (r *Reader) label(b []byte) error {
	var name, text []byte
	err := fields(b, func(num protowire.Number, _ uint64, value []byte) error {
		switch num {
		case 1:
			name = value
		case 2:
			text = value
		}
		return nil
	})
	r.labels = append(r.labels, name, text)
	return err
}

// references reads labels of version 2: positions in symbols, packed or one by one.
func (r *Reader) references(bits uint64, packed []byte) error {
	for first := true; first && packed == nil || len(packed) > 0; first = false {
		if packed != nil {
			var n int
			if bits, n = protowire.ConsumeVarint(packed); n < 0 {
				return ErrMalformed
			}
			packed = packed[n:]
		}
		if len(r.labels) > 2*labelsMax {
			return ErrTooWide
		}
		if bits >= uint64(len(r.symbols)) {
			return ErrMalformed
		}
		r.labels = append(r.labels, r.symbols[bits])
	}
	return nil
}

// name gives the labels at hand to the namer, the metric with suffix behind it, and returns the metric.
func (r *Reader) name(suffix string) []byte {
	var metric []byte
	for i := 0; i < len(r.labels); i += 2 {
		if string(r.labels[i]) == "__name__" {
			metric = r.labels[i+1]
		}
	}
	r.scratch = append(append(r.scratch[:0], metric...), suffix...)
	r.namer.Begin(r.scratch)
	for i := 0; i < len(r.labels); i += 2 {
		if string(r.labels[i]) != "__name__" {
			r.namer.Label(r.labels[i], r.labels[i+1])
		}
	}
	return metric
}

func (r *Reader) sample(b []byte) error {
	var number float64
	var at int64
	err := fields(b, func(num protowire.Number, bits uint64, _ []byte) error {
		switch num {
		case 1:
			number = math.Float64frombits(bits)
		case 2:
			at = int64(bits)
		}
		return nil
	})
	if err != nil {
		return err
	}
	r.Stats.Samples++
	switch {
	case math.Float64bits(number) == staleMarker:
		r.Stats.Stale++
	case math.IsNaN(number) || math.IsInf(number, 0):
		r.Stats.NotFinite++
	case r.begin(at):
		r.builder.Reading(r.namer.Describe(&r.builder, nil), telemetry.FloatValue(number))
	default:
		return nil
	}
	r.pending.Samples++
	return nil
}

func (r *Reader) histogram(b []byte) error {
	var count, sum float64
	var at int64
	err := fields(b, func(num protowire.Number, bits uint64, _ []byte) error {
		switch num {
		case 1:
			count = float64(bits)
		case 2:
			count = math.Float64frombits(bits)
		case 3:
			sum = math.Float64frombits(bits)
		case 15:
			at = int64(bits)
		}
		return nil
	})
	if err != nil {
		return err
	}
	r.Stats.Histograms++
	if math.Float64bits(sum) == staleMarker {
		r.Stats.Stale++
		r.pending.Histograms++
		return nil
	}
	if !r.begin(at) {
		return nil
	}
	r.pending.Histograms++
	r.name("_count")
	r.builder.Reading(r.namer.Describe(&r.builder, nil), telemetry.FloatValue(count))
	r.name("_sum")
	if r.merge && !r.builder.HasRoomForFullName() {
		r.begin(at)
	}
	r.builder.Reading(r.namer.Describe(&r.builder, nil), telemetry.FloatValue(sum))
	return nil
}

// begin makes the message at hand one of this device and time, in milliseconds.
func (r *Reader) begin(at int64) bool {
	if at < 0 || at >= timeEnd {
		r.reject(1, "%s: time %d ms is not between 1970 and 2262", r.namer.Sensor(nil), at)
		return false
	}
	device := r.namer.Device()
	if r.merge && r.builder.Count() > 0 && device == r.device && at == r.time && r.builder.HasRoomForFullName() {
		return true
	}
	r.device, r.time = device, at
	r.builder.Begin(device, at*1000)
	r.namer.Attributes(&r.builder)
	return true
}
