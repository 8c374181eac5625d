package history

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/api/v1/alertapi"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/membership"
	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/telemetry"
)

type operation byte

const (
	opList operation = iota + 1
	opSummary
	opFiles
	opReview
)

// frameAlerts keeps a frame or a request under about 1 MB.
const frameAlerts = 500

// Shard is the leader of a shard.
type Shard struct {
	Lock sync.Locker
	List *anomalies.State
	// Files returns the closed alerts in the shard's own files.
	Files func(context.Context, alertquery.Query, alertquery.Attribute) ([]telemetry.Anomaly, error)
	// Deleted reports whether a stored alert was deleted with its device. It is called without the lock.
	Deleted func(*telemetry.Anomaly) bool
	// Owns reports whether a device belongs to the shard. It is called with the lock.
	Owns func(device string) bool
	// Periods returns the periods of a device that the caller may read. It is called with the lock, and may be nil.
	Periods func(device string) membership.Periods
}

func encodeRequest(op operation, q *alertquery.Query, list []telemetry.Anomaly) ([]byte, error) {
	text, err := json.Marshal(q)
	return anomalies.AppendList(wire.AppendString([]byte{byte(op)}, string(text)), list), err
}

// Serve answers a request of a Service.
func Serve(ctx context.Context, s *Shard, request []byte, write func(frame []byte) error) (err error) {
	in := wire.NewReader(request)
	op, text, list := operation(in.Byte()), in.Blob(), anomalies.ReadList(in)
	var q alertquery.Query
	if err := cmp.Or(in.Err(), json.Unmarshal(text, &q)); err != nil {
		return fmt.Errorf("decode alert query: %w", err)
	}
	q.Dated = s.dated
	switch op {
	case opList:
		list = s.list(q)
	case opFiles:
		q.Dated = func(a *telemetry.Anomaly) (dated, visible bool) {
			s.Lock.Lock()
			defer s.Lock.Unlock()
			return s.dated(a)
		}
		list, err = s.Files(ctx, q, s.attribute)
	case opReview:
		list = s.review(&q, list)
	case opSummary:
		frame, err := json.Marshal(s.summary(&q))
		if err != nil {
			return err
		}
		return write(frame)
	default:
		return fmt.Errorf("%w: alert query operation %d", device.ErrInvalid, op)
	}
	for part := range slices.Chunk(list, frameAlerts) {
		if err == nil {
			err = write(anomalies.AppendList(nil, part))
		}
	}
	return err
}

func (s *Shard) list(q alertquery.Query) []telemetry.Anomaly {
	page := alertquery.NewPage(q)
	s.List.Scan(s.Lock, q.Device, func(a *telemetry.Anomaly) { page.Offer(a, s.List.Attribute) })
	list := page.Alerts()
	for i := range list {
		list[i] = list[i].Typed() // the encoding of an untyped record has no acknowledgement
	}
	return list
}

// dated hides an alert that began or ended outside the periods, because it describes readings from there.
func (s *Shard) dated(a *telemetry.Anomaly) (dated, visible bool) {
	if s.Periods == nil {
		return false, false
	}
	periods := s.Periods(a.Device)
	return periods != nil, periods.Contains(a.Opened) && periods.Contains(cmp.Or(a.Closed, math.MaxInt64-1))
}

func (s *Shard) attribute(id, key string) string {
	s.Lock.Lock()
	defer s.Lock.Unlock()
	if !s.Owns(id) {
		return alertquery.AnyValue
	}
	return s.List.Attribute(id, key)
}

// review returns the stored alerts that match, except those that are deleted or still listed.
func (s *Shard) review(q *alertquery.Query, stored []telemetry.Anomaly) []telemetry.Anomaly {
	listed := map[string]map[string]bool{}
	return slices.DeleteFunc(stored, func(a telemetry.Anomaly) bool {
		if listed[a.Device] == nil {
			ids := map[string]bool{}
			s.List.Scan(s.Lock, a.Device, func(x *telemetry.Anomaly) { ids[x.ID] = true })
			listed[a.Device] = ids
		}
		if listed[a.Device][a.ID] || s.Deleted(&a) {
			return true
		}
		s.Lock.Lock()
		defer s.Lock.Unlock()
		return !q.Matches(new(a.Typed()), s.List.Attribute)
	})
}

func (s *Shard) summary(q *alertquery.Query) alertapi.AlertSummary {
	counts := newCounter()
	s.List.Scan(s.Lock, q.Device, func(a *telemetry.Anomaly) {
		if typed := a.Typed(); q.Matches(&typed, s.List.Attribute) {
			counts.count(&typed)
		}
	})
	return counts.AlertSummary
}
