package query

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/shard/query/aggregate"
)

const (
	// bucketsTimeout bounds the computation of a page.
	bucketsTimeout = 5 * time.Minute
	// headerWarning repeats the first warnings for answers in CSV. Proxies limit the size of headers.
	headerWarning     = "Sluice-Warning"
	headerWarningsMax = 5
	headerAssumption  = "Sluice-Assumption"
)

// ParseStep reads the length of buckets: a duration such as 30s or 7d.
func ParseStep(s string) (time.Duration, error) {
	d, err := aggregate.ParseStep(s)
	if err != nil {
		return 0, httpapi.Invalidf("%v", err)
	}
	return d, nil
}

// ByCalendar reports whether the length of a step depends on the calendar: weeks, months, and any step in a time zone.
func ByCalendar(step, zone string) bool {
	return zone != "" || step == "1w" || strings.HasSuffix(step, "mo")
}

// parseAggregates reads agg.
func parseAggregates(p *httpapi.Params) []aggregate.Func {
	funcs, err := aggregate.ParseFuncs(cmp.Or(p.Query.Get("agg"), strings.Join(v1.Aggregates(), ",")))
	if err != nil {
		p.Problemf("%v", err)
	}
	return funcs
}

// bucketsQuery is a request for buckets.
type bucketsQuery struct {
	aggregate.Query
	selection selection
	device    string // set on the route for one device, whose rows do not name it
	scope     string // of cursors
}

func parseBuckets(p *httpapi.Params, sel selection, device string) *bucketsQuery {
	q := &bucketsQuery{selection: sel, device: device, scope: sel.scope()}
	q.Selection = aggregate.Selection{IDs: sel.ids, Where: sel.where, Now: sel.now}
	q.Sensors = p.Sensors()
	q.Funcs = parseAggregates(p)
	q.From, q.To = p.Period()
	q.Limit = p.Limit(v1.ReadingsLimitMax)
	parseStep(p, q)
	parseGaps(p, q)
	parseGrouping(p, q)
	if p.Query.Get("include") != "" {
		p.Problemf("include cannot be combined with step, because only good numbers are aggregated: omit one of them, or see /api/v1/devices/{id}/states")
	}
	if p.Order() {
		p.Problemf("order=desc is not supported for buckets, which are always in ascending order: omit it")
	}
	for _, name := range []string{"step", "tz", "by", "top", "bottom"} {
		q.scope += " " + p.Query.Get(name)
	}
	if c := p.Query.Get("cursor"); c != "" {
		if err := q.resume(c); err != nil {
			p.Problemf("%v", err)
		}
	}
	return q
}

// parseStep reads step and tz.
func parseStep(p *httpapi.Params, q *bucketsQuery) {
	var err error
	switch step, zone := p.Query.Get("step"), p.Query.Get("tz"); {
	case step == v1.StepAll:
		_, err = aggregate.ParseCalendar("1d", zone) // the zone still applies to from and to
	case ByCalendar(step, zone), p.Query.Has("offset"):
		q.Calendar, err = aggregate.ParseCalendar(step, zone)
	default:
		var length time.Duration
		length, err = aggregate.ParseStep(step)
		q.Step = length.Microseconds()
	}
	if err == nil && p.Query.Has("offset") {
		q.scope += " " + p.Query.Get("offset")
		err = errors.New("offset cannot be combined with step=all: use from and to")
		if q.Calendar != nil {
			err = q.Calendar.SetOffset(p.Query.Get("offset"))
		}
	}
	if err != nil {
		p.Problemf("%v", err)
	}
}

// parseGaps reads fill and max_hold.
func parseGaps(p *httpapi.Params, q *bucketsQuery) {
	var err error
	if q.Fill, err = aggregate.ParseFill(p.Query.Get("fill")); err != nil {
		p.Problemf("%v", err)
	}
	if !p.Query.Has("max_hold") {
		return
	}
	hold, err := duration.Parse(p.Query.Get("max_hold"))
	if q.MaxHold = hold.Microseconds(); err != nil || q.MaxHold <= 0 {
		p.Problemf("invalid max_hold %q: use a positive duration such as 15m", p.Query.Get("max_hold"))
	} else if !q.Holds() && !q.Fill.UsesNeighbors() {
		p.Problemf("max_hold applies only to twa, integral, duration, share, fill=previous and fill=linear: add one of them, or omit it")
	}
}

// getBuckets answers for the readings of one device with a step.
func (s *routes) getBuckets(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	device := p.PathDevice()
	return s.answerBuckets(w, r, p, parseBuckets(p, selection{ids: []string{device}, now: clock.Micros(time.Now())}, device))
}

func (s *routes) answerBuckets(w http.ResponseWriter, r *http.Request, p *httpapi.Params, q *bucketsQuery) error {
	ctx, asCSV := r.Context(), parseWantsCSV(p, r.Header)
	release, err := s.BeginRead(ctx, p, q.device)
	if err != nil {
		return err
	}
	defer release()
	if q.After != nil && !q.Grouped && q.Rank == 0 {
		if err := httpapi.GroupScopeOf(ctx).CheckCursor(ctx, q.After.Owner); err != nil {
			return err
		}
	}
	var missing []string
	if q.After == nil && q.IDs != nil && q.device == "" {
		if _, missing, _, err = s.latest(ctx, q.selection, "", len(q.IDs)); err != nil {
			return err
		}
	}
	page, err := s.computeBuckets(ctx, q.Query)
	if err != nil {
		return err
	}
	if sayUnknown(w, missing); q.device != "" && len(page.Rows) == 0 {
		s.sayNobody(ctx, w, q.device)
	}
	for _, text := range page.Warnings[:min(len(page.Warnings), headerWarningsMax)] {
		w.Header().Add(headerWarning, strconv.QuoteToASCII(text))
	}
	if len(page.Assumptions) > 0 {
		w.Header().Set(headerAssumption, strconv.QuoteToASCII(page.Assumptions[0]))
	}
	next := ""
	if page.More {
		next = q.cursor(&page.Rows[len(page.Rows)-1].Position)
	}
	write := func() error { return q.write(w, asCSV, page.Rows).finish(&page, missing, next) }
	sendRows(w, r, next, asCSV, write, write)
	return nil
}

// computeBuckets returns a page within the limits of memory and time.
func (s *routes) computeBuckets(ctx context.Context, q aggregate.Query) (aggregate.Page, error) {
	memory := s.bucketMemory.Open()
	defer memory.Close()
	bounded, cancel := context.WithTimeout(ctx, bucketsTimeout)
	defer cancel()
	q.Declared = s.Sensors.For(q.Sensors)
	page, err := aggregate.Run(bounded, s.Shards, q, memory)
	switch {
	case aggregate.IsRefusal(err):
		err = httpapi.Invalidf("%v", err)
	case err != nil && bounded.Err() != nil && ctx.Err() == nil:
		err = httpapi.Invalidf("the query timed out after %v: use a longer step, a shorter time range or fewer devices", bucketsTimeout)
	}
	return page, err
}

// sendRows answers with a page of rows, written by csv or by json.
func sendRows(w http.ResponseWriter, r *http.Request, next string, asCSV bool, csv, json func() error) {
	if next != "" {
		w.Header().Set("Link", "<"+nextURL(httpapi.RequestedURL(r), next)+`>; rel="next"`)
	}
	w.Header().Set("Vary", "Accept")
	media, write := "application/json", json
	if asCSV {
		media, write = "text/csv; charset=utf-8; header=present", csv
	}
	w.Header().Set("Content-Type", media)
	_ = write() // the status is out: a client that is gone sees a broken answer
}
