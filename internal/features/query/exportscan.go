package query

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/internal/features/fleet"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/shard/query/export"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
)

// exportScan reads all selected readings.
type exportScan struct {
	s       *routes
	sel     selection
	sensors []string
	query   store.Query
	stream  export.Reader
	begun   atomic.Bool // the response has begun, so an error can only abort it
}

// exportReader returns the stream of a selection. The Device, Sensor and paging of the query are ignored.
func (s *routes) exportReader(sel selection, sensors []string, q *store.Query) export.Reader {
	readings := scan.Request{Sensors: scan.WithTags(sensors), From: q.From, To: q.To, Include: q.Include}
	return export.Reader{Cluster: s.Shards, Request: export.Request{IDs: sel.ids, Where: sel.where, Now: sel.now, Readings: readings}}
}

func (e *exportScan) checkClosing() error {
	select {
	case <-e.s.Closing:
		return &apitype.UnavailableError{Reason: "the node is shutting down"}
	default:
		return nil
	}
}

// isUnavailable covers the errors of this node and those of shards.
func isUnavailable(err error) bool {
	return errors.Is(err, v1.ErrUnavailable) || errors.Is(err, store.ErrUnavailable)
}

// read runs one query. An export can last for hours, so it does not hold up a resize between queries. Once the response
// has begun, a query is retried while a shard is unavailable.
func (e *exportScan) read(ctx context.Context, query func() error) error {
	deadline := time.Now().Add(exportRetryFor)
	for attempt := 0; ; attempt++ {
		if err := e.checkClosing(); err != nil {
			return err
		}
		leave, err := e.s.AwaitResize(ctx)
		if err == nil {
			err = query()
			leave()
		}
		if !isUnavailable(err) || !e.begun.Load() || time.Now().After(deadline) ||
			!retry.Wait(ctx, retry.Delay(attempt, 100*time.Millisecond, 2*time.Second)) {
			return err
		}
	}
}

// devices calls visit with each page of the selected devices.
func (e *exportScan) devices(ctx context.Context, visit func([]v1.Device) error) error {
	q := fleet.DeviceQuery{Limit: devicesListed, Where: e.sel.where, Now: e.sel.now}
	if e.sel.ids != nil {
		q.IDs, q.Limit = e.sel.ids, len(e.sel.ids)
	}
	for {
		var page []v1.Device
		err := e.read(ctx, func() (err error) {
			page, err = e.s.Fleet.Devices(ctx, q)
			return err
		})
		if err != nil {
			return err
		}
		if missing := unknown(q.IDs, page); len(missing) > 0 {
			return httpapi.Problemf(http.StatusNotFound, "unknown devices: %s", strings.Join(missing[:min(len(missing), unknownNamed)], ", "))
		}
		if err := visit(page); err != nil || q.IDs != nil || len(page) < q.Limit {
			return err
		}
		q.After = page[len(page)-1].ID
	}
}

// run calls write with all readings, in the order of device and time. An interrupted stream is resumed.
func (e *exportScan) run(ctx context.Context, write func(*v1.Device, []store.Point) error) error {
	var device v1.Device
	var deadline time.Time
	for attempt := 0; ; attempt++ {
		if err := e.read(ctx, func() error { return nil }); err != nil { // waits for a resize, which a stream does not hold up
			return err
		}
		start := e.stream.Start
		err := e.stream.Read(ctx, func(id string, attributes map[string]string, points []store.Point) error {
			device.ID, device.Attributes = id, attributes
			return cmp.Or(e.checkClosing(), write(&device, points))
		})
		if e.stream.Start != start {
			attempt, deadline = 0, time.Now().Add(exportRetryFor)
		}
		if !isUnavailable(err) || time.Now().After(deadline) || !retry.Wait(ctx, retry.Delay(attempt, 100*time.Millisecond, 2*time.Second)) {
			return err
		}
	}
}
