package fieldbus

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	batchBytes      = 64 << 10        // keeps the memory small, and payloads far below their limit
	valueOverhead   = 64              // bytes of JSON around a value that has its own message
	unitsPerMessage = 64              // stays below the limits for the attributes of one message
	stallAfter      = 5 * time.Second // longer than a sync on a slow SD card
)

var errStalled = errors.New("no values are collected because the agent's queue is full or its disk is slow")

// Value is a text, or a number or boolean in JSON.
type Value struct {
	Data   string
	IsText bool
}

// Placeholder returns the value of a bad reading that has none. A null would not be stored.
func Placeholder() Value { return Value{Data: "0"} }

// Text returns a string from a device as a value. It ends at the first NUL.
func Text(s string) Value {
	s, _, _ = strings.Cut(s, "\x00")
	return Value{Data: s, IsText: true}
}

// Reading is a value of a sensor.
type Reading struct {
	Device, Sensor string
	Time           int64 // microseconds since the epoch, or telemetry.NoTime
	Value          Value
	Status         telemetry.Status
	Unit           string // "" leaves the attribute unchanged
}

// Batch collects readings and stores them. It belongs to one goroutine.
type Batch struct {
	intake    edge.Intake
	problems  *Problems
	moments   telemetry.Moments
	builder   telemetry.Builder
	bytes     int
	units     int
	moreUnits []Reading // beyond unitsPerMessage
}

// NewBatch returns an empty batch that reports back-pressure and refusals to problems.
func NewBatch(intake edge.Intake, problems *Problems) *Batch {
	return &Batch{intake: intake, problems: problems}
}

// Add appends a reading.
func (b *Batch) Add(r Reading) {
	b.bytes += len(r.Device) + len(r.Sensor) + len(r.Value.Data) + valueOverhead
	if r.Unit != "" && !r.Value.IsText {
		if b.units++; b.units > unitsPerMessage {
			b.moreUnits, r.Unit = append(b.moreUnits, r), ""
		}
	}
	if r.Value.IsText {
		b.moments.State(r.Device, r.Time, r.Sensor, r.Value.Data, r.Status)
	} else {
		b.moments.Qualified(r.Device, r.Time, r.Sensor, r.Value.Data, r.Unit, r.Status)
	}
}

// Attribute appends an attribute without a reading.
func (b *Batch) Attribute(device, key, value string) {
	b.bytes += len(device) + len(key) + len(value) + valueOverhead
	b.moments.Attribute(device, telemetry.NoTime, key, value)
}

// Full reports whether the batch should be flushed before it grows further.
func (b *Batch) Full() bool { return b.bytes >= batchBytes }

// Flush empties the batch and reports whether the queue has admitted its readings. It blocks while the queue is full, but
// does not wait for the sync: no source could repeat the readings after a crash, and polls must not wait for commit_delay.
func (b *Batch) Flush(ctx context.Context) bool { return b.flush(ctx, false) }

// FlushOrDiscard is Flush for polled readings. The queue dates them when it admits them, so they are discarded if they
// have to wait for more than a few seconds.
func (b *Batch) FlushOrDiscard(ctx context.Context) bool { return b.flush(ctx, true) }

func (b *Batch) flush(ctx context.Context, discard bool) bool {
	if b.bytes == 0 {
		return true
	}
	admission, cancel := context.WithCancel(ctx)
	defer cancel()
	var failed atomic.Bool
	stop := after(stallAfter, func() {
		b.problems.Set("back-pressure", errStalled)
		if discard {
			cancel()
		}
	})
	b.intake.Publish(admission, &telemetry.Publish{Payload: b.take()}, func(r telemetry.Result) {
		failed.Store(r.Refusal != telemetry.RefusalNone || r.Refused+r.Quarantined+r.Unknown > 0)
		if abandoned := r.Refusal == telemetry.RefusalQuota && admission.Err() != nil; !abandoned && (failed.Load() || r.Note != "") {
			b.problems.Event("data not stored", cmp.Or(r.Reason, r.Note, "the queue is unavailable"))
		}
	})
	stop()
	if !failed.Load() || admission.Err() == nil {
		b.problems.Set("back-pressure", nil)
	}
	return !failed.Load()
}

// take empties the batch and returns its payload.
func (b *Batch) take() []byte {
	b.builder.Reset()
	b.moments.AppendTo(&b.builder)
	for i, r := range b.moreUnits {
		if i%unitsPerMessage == 0 || r.Device != b.moreUnits[i-1].Device {
			b.builder.Begin(r.Device, telemetry.NoTime)
		}
		b.builder.Attribute(r.Sensor+".unit", r.Unit)
	}
	b.moments, b.bytes, b.units, b.moreUnits = telemetry.Moments{}, 0, 0, nil
	return b.builder.Payload()
}

// after is time.AfterFunc with a stop function that waits for a call in progress.
func after(d time.Duration, f func()) (stop func()) {
	returned := make(chan struct{})
	timer := time.AfterFunc(d, func() {
		defer close(returned)
		f()
	})
	return func() {
		if !timer.Stop() {
			<-returned
		}
	}
}
