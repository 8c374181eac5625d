package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/internal/aggregate"
	"github.com/sluice-iot/sluice/internal/clock"
	"github.com/sluice-iot/sluice/internal/querymem"
	"github.com/sluice-iot/sluice/internal/wire"
	"github.com/sluice-iot/sluice/store"
)

// derived reports whether the buckets of a shard are not yet the answer, so that package aggregate must compute it.
func (q *bucketsQuestion) derived() bool {
	return q.whole || q.grouped || q.rank > 0 || q.fill != aggregate.Fill{} ||
		slices.ContainsFunc(q.funcs, func(f aggregate.Func) bool { return !f.Simple() })
}

type groupRow = aggregate.Ranked[*deviceGroup]

// derivedPage is one page of such an answer in the making.
type derivedPage struct {
	server    *Server
	question  *bucketsQuestion
	selection selection
	evaluator *aggregate.Evaluator
	limit     int
	after     *derivedCursor // nil on the first page

	rows []groupRow
	more bool
}

// derivedCursor is the last row of a page.
type derivedCursor struct {
	key, sensor string
	start       int64
}

// getDerivedBuckets answers for one device, or for a selection if device is empty.
func (s *Server) getDerivedBuckets(w http.ResponseWriter, r *http.Request, p *params, q *bucketsQuestion, device string, sel selection) error {
	ctx := r.Context()
	page := &derivedPage{server: s, question: q, selection: sel, limit: p.limit(ReadingsLimitMax)}
	scope := sel.scope()
	for _, name := range []string{"step", "tz", "by", "top", "bottom"} {
		scope += " " + p.query.Get(name)
	}
	if c := p.query.Get("cursor"); c != "" {
		if err := page.resume(scope, c); err != nil {
			p.problem("%v", err)
		}
	}
	asCSV := p.wantsCSV(r.Header)
	release, err := s.beginRead(ctx, p, device)
	if err != nil {
		return err
	}
	defer release()
	var missing []string
	if page.after == nil && sel.ids != nil {
		if _, missing, _, err = s.latest(ctx, sel, "", len(sel.ids)); err != nil {
			return err
		}
	}
	if err := page.compute(ctx); err != nil {
		return err
	}
	sayUnknown(w, missing)
	columns, next := q.by, page.cursor(scope)
	if device != "" {
		missing = nil // a BucketList has no such field
	} else if !q.grouped {
		columns = deviceColumn()
	}
	write := func() error {
		out := newBucketWriter(w, asCSV, columns, q.funcs)
		page.write(out, device == "")
		return out.finish(missing, next)
	}
	sendRows(w, r, next, asCSV, write, write)
	return nil
}

func (p *derivedPage) write(out *bucketWriter, named bool) {
	start := out.deviceStart("")
	for i, row := range p.rows {
		switch {
		case !named || i > 0 && row.Owner == p.rows[i-1].Owner:
		case p.question.grouped:
			start = out.groupStart(p.question.by, row.Owner.values)
		default:
			start = out.deviceStart(row.Owner.key)
		}
		out.row(start, row.Time, row.Sensor, row.Values)
	}
}

func (p *derivedPage) cursor(scope string) string {
	if !p.more {
		return ""
	}
	last := &p.rows[len(p.rows)-1]
	return sealCursor(cursorDerived, scope, wire.AppendString(wire.AppendString(wire.AppendInt(nil, last.Start), last.Sensor), last.Owner.key))
}

func (p *derivedPage) resume(scope, cursor string) error {
	b, err := openCursor(cursorDerived, scope, cursor)
	if err != nil {
		return err
	}
	r := wire.NewReader(b)
	if p.after = (&derivedCursor{start: r.Int(), sensor: r.String(), key: r.String()}); r.Err() != nil {
		return errCursor(cursor)
	}
	return nil
}

// compare orders a row against the cursor's, ignoring their groups.
func (c *derivedCursor) compare(row *aggregate.Row) int {
	return cmp.Or(cmp.Compare(row.Start, c.start), strings.Compare(row.Sensor, c.sensor))
}

var errPageFull = errors.New("page is full")

// derivedTimeout bounds the computation of a page, whose other limits apply to each device.
const derivedTimeout = 5 * time.Minute

// compute fills the page within the limits of memory and time.
func (p *derivedPage) compute(ctx context.Context) error {
	memory := p.server.bucketMemory.Open()
	defer memory.Close()
	p.evaluator = p.server.evaluator(p.question, memory)
	bounded, cancel := context.WithTimeout(ctx, derivedTimeout)
	defer cancel()
	err := p.read(bounded)
	switch {
	case exceedsLimit(err):
		return invalid("%v", err)
	case err != nil && bounded.Err() != nil && ctx.Err() == nil:
		return invalid("the query timed out after %v: use a longer step, a shorter time range or fewer devices", derivedTimeout)
	}
	return err
}

func exceedsLimit(err error) bool {
	return errors.As(err, new(*aggregate.RefusedError)) || errors.As(err, new(*querymem.LimitError))
}

// read fills the page.
func (p *derivedPage) read(ctx context.Context) (err error) {
	q, first := p.question, ""
	if p.after != nil {
		first = p.after.key
	}
	var groups []*deviceGroup
	if q.grouped {
		groups, err = p.server.groups(ctx, p.selection, q.by)
	} else if q.rank > 0 {
		var ids []string
		err = p.server.eachSelected(ctx, p.selection, func(d *Device) { ids = append(ids, d.ID) })
		groups = singleDevices(ids)
	}
	switch {
	case err != nil:
	case q.rank > 0:
		err = p.readRanking(ctx, groups)
	case q.grouped:
		err = p.evaluate(ctx, slices.DeleteFunc(groups, func(g *deviceGroup) bool { return g.key < first }), p.add)
	default:
		err = p.readDevices(ctx, first)
	}
	if errors.Is(err, errPageFull) {
		p.more, err = true, nil
	}
	return err
}

func (p *derivedPage) readDevices(ctx context.Context, first string) error {
	for next := p.server.walk(p.selection, first); ; {
		ids, err := next(ctx, devicesListed)
		if err != nil || len(ids) == 0 {
			return err
		}
		if err := p.evaluate(ctx, singleDevices(ids), p.add); err != nil {
			return err
		}
	}
}

// evaluate passes on the rows of each group, in order.
func (p *derivedPage) evaluate(ctx context.Context, groups []*deviceGroup, use func(*deviceGroup, []aggregate.Row) error) error {
	return aggregate.Each(ctx, groups, func(ctx context.Context, g *deviceGroup) ([]aggregate.Row, error) {
		rows, err := p.evaluator.Rows(ctx, g.devices)
		if len(g.devices) == 1 && exceedsLimit(err) {
			err = fmt.Errorf("device %s: %w", g.devices[0], err)
		}
		return rows, err
	}, func(g *deviceGroup, rows []aggregate.Row) (int, error) {
		if len(g.devices) > 1 { // its devices are already queried concurrently
			return aggregate.BucketsMax, use(g, rows)
		}
		return p.evaluator.Size(rows), use(g, rows)
	})
}

// add appends the rows of a group that follow the cursor.
func (p *derivedPage) add(g *deviceGroup, rows []aggregate.Row) error {
	defer p.evaluator.Release(len(rows)) // the page has its own limit
	if p.after != nil && g.key == p.after.key {
		rows = slices.DeleteFunc(rows, func(row aggregate.Row) bool { return p.after.compare(&row) <= 0 })
	}
	if len(rows) > 0 && len(p.rows) > 0 && p.evaluator.PageFull() {
		return errPageFull
	}
	for _, row := range rows {
		if len(p.rows) == p.limit {
			return errPageFull
		}
		p.rows = append(p.rows, groupRow{Owner: g, Row: row})
	}
	return nil
}

// readRanking ranks all groups. If the cursor's row has left the ranking, the page starts with that row's bucket.
func (p *derivedPage) readRanking(ctx context.Context, groups []*deviceGroup) error {
	ranking := aggregate.Ranking[*deviceGroup]{N: p.question.rank, Lowest: p.question.lowest}
	err := p.evaluate(ctx, groups, func(g *deviceGroup, rows []aggregate.Row) error {
		offered := ranking.Len() + len(rows)
		err := ranking.Add(g, rows)
		p.evaluator.Release(offered - ranking.Len())
		return err
	})
	if err != nil {
		return err
	}
	p.rows = ranking.Rows()
	if c := p.after; c != nil {
		p.rows = slices.DeleteFunc(p.rows, func(row groupRow) bool { return c.compare(&row.Row) < 0 })
		p.rows = p.rows[1+slices.IndexFunc(p.rows, func(row groupRow) bool { return c.compare(&row.Row) == 0 && row.Owner.key == c.key }):]
	}
	p.rows, p.more = p.rows[:min(len(p.rows), p.limit)], len(p.rows) > p.limit
	return nil
}

func (s *Server) evaluator(q *bucketsQuestion, memory *querymem.Allowance) *aggregate.Evaluator {
	query := aggregate.Query{Funcs: q.funcs, Sensors: q.sensors, From: q.From, To: q.To, Now: clock.Micros(time.Now()), Step: q.StepMicros, Fill: q.fill}
	if q.calendar != nil {
		query.Calendar = q.calendar
	}
	return aggregate.New(query, aggregateReader{s.backend.Reader}, memory)
}

// aggregateReader implements aggregate.Reader.
type aggregateReader struct{ reader Reader }

func (r aggregateReader) Readings(ctx context.Context, q store.Query) ([]store.Point, error) {
	return noneIfUnknown(r.reader.Readings(ctx, q))
}

func (r aggregateReader) Buckets(ctx context.Context, q store.Aggregate) ([]store.Bucket, error) {
	return noneIfUnknown(r.reader.Buckets(ctx, q))
}

func (r aggregateReader) Sensors(ctx context.Context, device string) (names []string, err error) {
	d, err := r.reader.Device(ctx, device)
	for _, reading := range slices.Concat(d.Latest, d.States) {
		names = append(names, reading.Sensor)
	}
	return noneIfUnknown(names, err)
}

func noneIfUnknown[T any](rows []T, err error) ([]T, error) {
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	}
	return rows, err
}
