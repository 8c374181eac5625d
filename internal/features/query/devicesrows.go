package query

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"golang.org/x/sync/errgroup"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/fleet"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/store"
)

const (
	// devicesAtOnce is how many devices of a query are asked for at a time while each has few rows.
	devicesAtOnce = 16
	// devicesListed is how many an expression selects at a time.
	devicesListed = 1000
)

func (s *routes) devicesRoutes() {
	ok := httpapi.JSONResponse[v1.DeviceReadingList](s.Server, "Readings ordered by device and time, or a DeviceBucketList if step is set, or a GroupBucketList with by; the Link header with rel=next points to the next page")
	httpapi.OrJSON[v1.DeviceBucketList](s.Server, ok)
	httpapi.OrJSON[v1.GroupBucketList](s.Server, ok)
	ok.Content["text/csv"] = &huma.MediaType{Schema: &huma.Schema{Type: huma.TypeString}, Example: csvDevice + csvHeader + "pump-7,2026-01-23T15:24:46.123456Z,temperature,21.52,0.13,0\n"}
	s.RegisterPlain(rbac.Viewer, huma.Operation{
		OperationID: "devices-readings", Method: http.MethodGet, Path: "/api/v1/readings", Summary: "Query readings of multiple devices, including unflushed readings",
		Parameters: slices.Concat(selectionParams(), rowsParams(), groupParams()), Responses: map[string]*huma.Response{"200": ok},
	}, s.getDevicesReadings)
}

// rowsQuestion is a question for readings or buckets of several devices.
type rowsQuestion[T any] struct {
	first string // the device with which the page begins, "" on the first page
	limit int
	// scan reads a whole page, or returns errors.ErrUnsupported.
	scan func(ctx context.Context, limit int) (parts []deviceRows[T], more bool, err error)
	// ask gives at most limit rows of a device; cursor resumes behind one of them.
	ask    func(ctx context.Context, device string, limit int) ([]T, error)
	cursor func(device string, last *T) string
	// finish, if set, may reorder the rows of a device; cut says that its rows may go on in the next page.
	finish func(ctx context.Context, device string, rows []T, cut bool) error
	json   func(w io.Writer, parts []deviceRows[T], unknown []string, next string) error
	csv    func(w io.Writer, parts []deviceRows[T]) error
}

func (s *routes) getDevicesReadings(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	sel := parseSelection(p)
	if p.Query.Has("step") {
		return s.answerBuckets(w, r, p, parseBuckets(p, sel, ""))
	}
	q, sensors := parseReadings(p), p.Sensors()
	first, inner := parseDeviceCursor(p, sel)
	if q.Device = first; inner != "" {
		var err error
		if q.After, err = decodeReadingCursor(&q, inner); err != nil {
			p.Problemf("%v", err)
		}
	}
	queryOf := func(device string) store.Query {
		q := q
		if q.Device = device; device != first {
			q.After = nil
		}
		return q
	}
	return answerRows(s, w, r, p, sel, &rowsQuestion[store.Point]{
		first: first, limit: p.Limit(v1.ReadingsLimitMax),
		scan: func(ctx context.Context, limit int) ([]deviceRows[store.Point], bool, error) {
			return s.scanReadings(ctx, sel, sensors, &q, limit)
		},
		ask: func(ctx context.Context, device string, limit int) ([]store.Point, error) {
			q := queryOf(device)
			q.Limit = limit
			return s.sensorReadings(ctx, q, sensors)
		},
		cursor: func(device string, last *store.Point) string {
			return encodeReadingCursor(new(queryOf(device)), last)
		},
		finish: func(ctx context.Context, device string, rows []store.Point, cut bool) error {
			return s.orderTies(ctx, queryOf(device), rows, cut)
		},
		json: writeDeviceReadings,
		csv:  func(w io.Writer, parts []deviceRows[store.Point]) error { return writeDeviceCSV(w, parts, q.Include) },
	})
}

// answerRows answers with one page.
func answerRows[T any](s *routes, w http.ResponseWriter, r *http.Request, p *httpapi.Params, sel selection, q *rowsQuestion[T]) error {
	asCSV := parseWantsCSV(p, r.Header)
	release, err := s.BeginRead(r.Context(), p, "")
	if err != nil {
		return err
	}
	defer release()
	if err := httpapi.GroupScopeOf(r.Context()).CheckCursor(r.Context(), q.first); err != nil {
		return err
	}
	var missing []string
	if q.first == "" && sel.ids != nil {
		if _, missing, _, err = s.latest(r.Context(), sel, "", len(sel.ids)); err != nil {
			return err
		}
	}
	parts, more, err := q.scan(r.Context(), q.limit)
	if errors.Is(err, errors.ErrUnsupported) {
		parts, more, err = gather(r.Context(), s.walk(sel, q.first), q)
	}
	if err != nil {
		return err
	}
	next := ""
	if more {
		last := &parts[len(parts)-1]
		next = httpapi.EncodeCursor(httpapi.CursorDevices, sel.scope(), []byte(last.device+" "+q.cursor(last.device, &last.rows[len(last.rows)-1])))
	}
	for i := 0; i < len(parts) && q.finish != nil; i++ {
		if err := q.finish(r.Context(), parts[i].device, parts[i].rows, more && i == len(parts)-1); err != nil {
			return err
		}
	}
	sayUnknown(w, missing)
	sendRows(w, r, next, asCSV, func() error { return q.csv(w, parts) }, func() error { return q.json(w, parts, missing, next) })
	return nil
}

// gather asks one device after another until the page is full; more reports whether there is
// another page. Where devices have few rows, it asks for several at a time, never for more than
// ReadingsLimitMax rows.
func gather[T any](ctx context.Context, devices func(context.Context, int) ([]string, error), q *rowsQuestion[T]) (parts []deviceRows[T], more bool, err error) {
	left, width := q.limit+1, 1 // one more says that there is a next page
	for left > 0 {
		ids, err := devices(ctx, width)
		if err != nil || len(ids) == 0 {
			return parts, false, err
		}
		got := make([]deviceRows[T], len(ids))
		g, ctx := errgroup.WithContext(ctx)
		for i, id := range ids {
			g.Go(func() (err error) {
				got[i].device = id
				if got[i].rows, err = q.ask(ctx, id, left); errors.Is(err, v1.ErrNotFound) {
					return nil // named as unknown
				}
				return err
			})
		}
		if err := g.Wait(); err != nil {
			return nil, false, err
		}
		for _, part := range got {
			if part.rows = part.rows[:min(left, len(part.rows))]; len(part.rows) > 0 {
				left -= len(part.rows)
				parts = append(parts, part)
			}
		}
		width = max(1, min(2*width, devicesAtOnce, v1.ReadingsLimitMax/q.limit))
	}
	last := &parts[len(parts)-1]
	if last.rows = last.rows[:len(last.rows)-1]; len(last.rows) == 0 {
		parts = parts[:len(parts)-1]
	}
	return parts, true, nil
}

// walk gives the ids of a selection in ascending order, from first on, at most so many at a time.
func (s *routes) walk(sel selection, first string) func(context.Context, int) ([]string, error) {
	ids, after, more := sel.ids, first, sel.ids == nil
	if !more {
		at, _ := slices.BinarySearch(ids, first)
		ids = ids[at:]
	} else if first != "" {
		ids = []string{first}
	}
	return func(ctx context.Context, n int) ([]string, error) {
		if len(ids) == 0 && more {
			found, err := s.Fleet.Devices(ctx, fleet.DeviceQuery{After: after, Limit: devicesListed, Where: sel.where, Now: sel.now})
			if err != nil {
				return nil, err
			}
			for i := range found {
				after = found[i].ID
				ids = append(ids, after)
			}
			more = len(found) == devicesListed
		}
		n = min(n, len(ids))
		next := ids[:n]
		ids = ids[n:]
		return next, nil
	}
}

// scope ties a cursor to the devices.
func (sel *selection) scope() string { return strings.Join(sel.ids, ",") + " " + sel.where }

// parseDeviceCursor is the device that a page begins with, and a cursor for its rows.
func parseDeviceCursor(p *httpapi.Params, sel selection) (device, cursor string) {
	c := p.Query.Get("cursor")
	if c == "" {
		return "", ""
	}
	b, err := httpapi.DecodeCursor(httpapi.CursorDevices, sel.scope(), c)
	if err != nil {
		p.Problemf("%v", err)
		return "", ""
	}
	device, cursor, _ = strings.Cut(string(b), " ")
	return device, cursor
}

func deviceColumn() []string { return []string{"device_id"} }
