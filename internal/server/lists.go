package server

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"math"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// listBufferBytes is how much of a list is collected before it is sent.
const listBufferBytes = 32 << 10

// writeList writes {"name":[...],"next":"..."} element by element: a page of
// 100,000 is never built as text.
func writeList[T any](w io.Writer, name string, entries []T, next string) error {
	b := bufio.NewWriterSize(w, listBufferBytes)
	_, _ = b.WriteString(`{"` + name + `":[`) // a bufio.Writer keeps its error for Flush
	enc := json.NewEncoder(b)
	enc.SetEscapeHTML(false)
	for i := range entries {
		if i > 0 {
			_ = b.WriteByte(',')
		}
		if err := enc.Encode(&entries[i]); err != nil {
			return err
		}
	}
	_ = b.WriteByte(']')
	if next != "" {
		_, _ = b.WriteString(`,"next":"` + next + `"`) // base64url needs no escape
	}
	_, _ = b.WriteString("}\n")
	return b.Flush()
}

// page cuts what was asked for with one entry more than the limit: that entry
// says that there is a next page.
func page[T any](entries []T, limit int, cursor func(*T) string) ([]T, string) {
	if len(entries) <= limit {
		return entries, ""
	}
	return entries[:limit], cursor(&entries[limit-1])
}

// listed answers a request whose parameters are in q, which asks for one entry more than the limit.
func listed[Q, T any](ctx context.Context, s *Server, p *params, limit int, q Q, ask func(context.Context, Q) ([]T, error), cursor func(*T) string) (entries []T, next string, err error) {
	if err := p.err(); err != nil {
		return nil, "", err
	}
	release, err := s.acquireRead(ctx)
	if err != nil {
		return nil, "", err
	}
	defer release()
	if entries, err = ask(ctx, q); err != nil {
		return nil, "", err
	}
	entries, next = page(entries, limit, cursor)
	return entries, next, nil
}

func (s *Server) listRoutes() {
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "devices", Method: http.MethodGet, Path: "/api/v1/devices", Summary: "List devices, ordered by id or by a health field",
		Parameters: slices.Concat(searchParams(), []*huma.Param{sortParam(), afterWriteParam()}, pageParams(v1.ReadingsLimitMax)), DefaultStatus: http.StatusOK,
	}, s.listDevices)
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "device", Method: http.MethodGet, Path: "/api/v1/devices/{id}", Summary: "Get a device with its latest readings and open anomalies",
		Parameters: []*huma.Param{pathParam("id", "device"), afterWriteParam()}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (v1.Device, error) {
		id, writes := p.pathDevice(), s.afterWrite(p)
		if err := p.err(); err != nil {
			return v1.Device{}, err
		}
		if err := s.await(ctx, id, writes); err != nil {
			return v1.Device{}, err
		}
		return s.backend.Reader.Device(ctx, id)
	})
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "quarantine", Method: http.MethodGet, Path: "/api/v1/quarantine", Summary: "List quarantined messages (invalid telemetry), newest first",
		Parameters: slices.Concat(quarantineParams(), pageParams(v1.QuarantineLimitMax)), DefaultStatus: http.StatusOK,
	}, s.listQuarantine)
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "quarantined", Method: http.MethodGet, Path: "/api/v1/quarantine/{id}", Summary: "Get a quarantined message",
		Parameters: []*huma.Param{pathParam("id", "quarantined message id")}, DefaultStatus: http.StatusOK,
	}, s.getQuarantined)
	s.act(rbac.Operator, huma.Operation{
		OperationID: "drop", Method: http.MethodDelete, Path: "/api/v1/quarantine/{id}", Summary: "Permanently delete a quarantined message",
		Parameters: []*huma.Param{pathParam("id", "quarantined message id")},
	}, func(ctx context.Context, p *params) error {
		return s.backend.Quarantine.DropQuarantine(ctx, p.path("id"))
	})
}

func (s *Server) listDevices(ctx context.Context, p *params) (v1.DeviceList, error) {
	if order := p.query.Get("sort"); order != "" {
		return s.listSortedDevices(ctx, p, order)
	}
	q := p.search()
	limit := p.limit(v1.ReadingsLimitMax)
	q.Limit = limit + 1
	if c := p.query.Get("cursor"); c != "" {
		var err error
		if q.After, err = decodeDeviceCursor(c); err != nil {
			p.problem("%v", err)
		}
	}
	release, err := s.beginRead(ctx, p, "")
	if err != nil {
		return v1.DeviceList{}, err
	}
	defer release()
	devices, err := s.backend.Reader.Devices(ctx, q)
	if err != nil {
		return v1.DeviceList{}, err
	}
	var list v1.DeviceList
	list.Devices, list.Next = page(devices, limit, func(d *v1.Device) string { return encodeDeviceCursor(d.ID) })
	return list, nil
}

func (s *Server) listQuarantine(ctx context.Context, p *params) (list v1.QuarantineList, err error) {
	q := p.quarantineQuery()
	limit := p.limit(v1.QuarantineLimitMax)
	q.Limit = limit + 1
	list.Quarantine, list.Next, err = listed(ctx, s, p, limit, q, s.quarantined, func(m *v1.Quarantined) string {
		return encodePosition(Position{Time: int64(m.Received), ID: m.ID})
	})
	return list, err
}

func (s *Server) getQuarantined(ctx context.Context, p *params) (v1.Quarantined, error) {
	q := QuarantineQuery{ID: p.path("id"), From: math.MinInt64, To: math.MaxInt64, Limit: 1}
	found, _, err := listed(ctx, s, p, 1, q, s.quarantined, nil)
	if err != nil {
		return v1.Quarantined{}, err
	}
	if len(found) == 0 {
		return v1.Quarantined{}, newProblem(http.StatusNotFound, "quarantined message %.40q not found: it was replayed or dropped, or has expired", q.ID)
	}
	return found[0], nil
}
