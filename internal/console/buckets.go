package console

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/dashboard"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/shard/query/aggregate"
)

const (
	// bucketsMax bounds the buckets of one series: the hours of a year.
	bucketsMax     = 9000
	bucketsPerPage = linesMax * pointsPerRow / 4
)

// bucketPage is a response of GET /api/v1/readings with a step, for devices or groups.
type bucketPage struct {
	Buckets                        []ownedBucket
	Units                          map[string]string
	Unknown, Warnings, Assumptions []string
	Next                           string
}

type ownedBucket struct {
	v1.GroupBucket
	DeviceID string `json:"device_id"`
}

// owner names the device or group.
func (b *ownedBucket) owner(by []string) string {
	var values []string
	for _, field := range by {
		if field != "sensor" {
			values = append(values, visible(cmp.Or(b.Group[field], "(no "+field+")")))
		}
	}
	return cmp.Or(b.DeviceID, strings.Join(values, ", "), "All devices")
}

// stepLength returns the length of a valid step, with months of 31 days.
func stepLength(step string) time.Duration {
	const day = 24 * time.Hour
	if step == "1w" {
		return 7 * day
	}
	if months, ok := strings.CutSuffix(step, "mo"); ok {
		n, _ := strconv.Atoi(months)
		return time.Duration(n) * 31 * day
	}
	length, _ := duration.Parse(step)
	return length
}

// bucketWindow returns the range to query. Dates are taken as they are. A period is extended by a step, so that its
// first day or month is complete.
func bucketWindow(p *panel) (window, error) {
	w := windowOf(p)
	w.from, w.to, _ = dashboard.Range(&p.Panel, time.Now()) // the panel is valid
	if p.Step == "" {
		zone, _ := time.LoadLocation(p.TZ)
		return w.alignedIn(cmp.Or(zone, time.UTC)), nil
	}
	if p.Step == v1.StepAll {
		w.step = w.to.Sub(w.from)
		return w, nil
	}
	w.step = stepLength(p.Step)
	if w.to.Sub(w.from)/w.step > bucketsMax {
		return w, failure(http.StatusBadRequest, "the step %s gives more than %s buckets: use a longer step or a shorter period", p.Step, count(bucketsMax))
	}
	if p.From == nil {
		w.from = w.from.Add(-w.step)
	}
	return w, nil
}

// readSensors falls back to whole hours, because the API refuses to divide an hour whose readings have expired.
func (l *lines) readSensors(v *visit, p *panel) error {
	w, err := bucketWindow(p)
	if err != nil {
		return err
	}
	err = l.readBuckets(v, p, w)
	if refusal, ok := errors.AsType[*client.Error](err); !ok || refusal.Status != http.StatusBadRequest {
		return err
	}
	hourly := w.hourly()
	if p.Step != "" {
		hourly.from = w.from.Truncate(time.Hour)
	}
	if l.readBuckets(v, p, hourly) != nil {
		return err
	}
	l.Notes = append(l.Notes, "Some readings have expired, so whole hours are shown.")
	return nil
}

func bucketQuery(p *panel, w window) url.Values {
	query := dashboard.BucketOptions(&p.Panel)
	query["sensor"] = p.Sensors
	query.Set("devices", p.DeviceList())
	query.Set("where", p.Where)
	query.Set("agg", cmp.Or(p.Agg, dashboard.DefaultAgg))
	query.Set("step", cmp.Or(p.Step, duration.Format(w.step)))
	query.Set("from", w.from.UTC().Format(time.RFC3339Nano))
	query.Set("to", w.to.UTC().Format(time.RFC3339Nano))
	query.Set("limit", strconv.Itoa(bucketsPerPage))
	return query
}

func describeBuckets(p *panel, w window) string {
	agg := cmp.Or(p.Agg, dashboard.DefaultAgg)
	text := cmp.Or(aggregate.Title(agg), visible(agg))
	if p.Step == v1.StepAll {
		text += " over the period"
	} else {
		text += " per " + cmp.Or(p.Step, formatDuration(w.step))
	}
	if len(p.By) > 0 && p.ByList() != "sensor" {
		text += " by " + visible(strings.Join(p.By, ", "))
	}
	if zone := p.zone(); zone != "" {
		text += ", in " + zone + " time"
	}
	return text + "."
}

// zone returns the zone in which times are shown, or "" for that of the browser. Days are labelled in the zone that divides them.
func (p *panel) zone() string {
	if stepLength(p.Step) >= 24*time.Hour {
		return cmp.Or(p.TZ, "UTC")
	}
	return p.TZ
}

// readBuckets adds a line for each device or group, sensor and aggregate.
func (l *lines) readBuckets(v *visit, p *panel, w window) error {
	l.begin(w)
	l.Whole = p.Step == v1.StepAll
	l.Zone = p.zone()
	l.Notes = append(l.Notes, describeBuckets(p, w))
	set := lineSet{lines: l, panel: p, owners: map[string]bool{}, byKey: map[[3]string]*line{}}
	query := bucketQuery(p, w)
	for {
		page, err := getWithin[bucketPage](v, panelTimeout, "/api/v1/readings", query)
		if err != nil {
			return err
		}
		if !set.addPage(&page) || page.Next == "" {
			break
		}
		query.Set("cursor", page.Next)
	}
	if len(l.Lines) == 0 {
		l.note("Text states and bad values are not plotted: show them as a timeline")
	}
	slices.SortFunc(l.Lines, func(a, b *line) int { return strings.Compare(a.Label, b.Label) })
	return nil
}

func (l *lines) note(text string) {
	if text = sentence(visible(text)); !slices.Contains(l.Notes, text) {
		l.Notes = append(l.Notes, text)
	}
}

// lineSet sorts buckets into lines.
type lineSet struct {
	*lines
	panel  *panel
	owners map[string]bool
	byKey  map[[3]string]*line // by owner, sensor and aggregate
}

// addPage reports whether later pages can add anything. Buckets arrive by owner, unless they are ranked.
func (s *lineSet) addPage(page *bucketPage) bool {
	for _, text := range slices.Concat(page.Warnings, page.Assumptions) {
		s.note(text)
	}
	if len(page.Unknown) > 0 {
		s.note(clip(300, (&client.UnknownDevicesError{Devices: page.Unknown}).Error()))
	}
	if slices.Contains(page.Unknown, "all") {
		s.note("leave the devices empty to select all of them")
	}
	p := s.panel
	limit, noun := linesMax, "devices"
	if p.Type == v1.PanelTable {
		limit = tableRowsMax
	}
	if len(p.By) > 0 {
		noun = "groups"
	}
	for i := range page.Buckets {
		b := &page.Buckets[i]
		owner := b.owner(p.By)
		switch {
		case p.Step != "" && p.From == nil && !s.Whole && b.Time.Time().UnixMilli() <= s.From: // before the period, and incomplete
		case s.owners[owner] || len(s.Lines) < limit:
			s.owners[owner] = true
			s.add(owner, b, page.Units[b.Sensor])
		default:
			s.note(fmt.Sprintf("Only the first %d %s are shown: narrow the selection, or group or rank them", len(s.owners), noun))
			if p.Top+p.Bottom == 0 {
				return false
			}
		}
	}
	return true
}

func (s *lineSet) add(owner string, b *ownedBucket, unit string) {
	if s.panel.Step != "" && b.Time.Time().UnixMilli() < s.From {
		s.note("The range does not begin with a bucket, so the first and last ones may be incomplete")
	}
	aggs := strings.Split(cmp.Or(s.panel.Agg, dashboard.DefaultAgg), ",")
	for _, agg := range aggs {
		value, ok := b.Figure(agg)
		if !ok || math.IsNaN(value) {
			continue
		}
		key := [3]string{owner, b.Sensor, agg}
		one := s.byKey[key]
		if one == nil {
			one = &line{Label: owner, device: b.DeviceID}
			if !slices.Equal(s.panel.Sensors, []string{b.Sensor}) {
				one.Label += " " + visible(b.Sensor)
			}
			if len(aggs) > 1 {
				one.Label += " " + visible(agg)
			}
			untagged, _, _ := strings.Cut(b.Sensor, "{")
			s.panel.assignAxis(one, aggregateUnit(agg, unit), b.Sensor, untagged)
			s.byKey[key] = one
			s.Lines = append(s.Lines, one)
		}
		one.Rows = append(one.Rows, [...]v1.Float{milliseconds(b.Time), v1.Float(value)})
	}
}

// aggregateUnit returns the unit of an aggregate of a sensor with a unit.
func aggregateUnit(agg, unit string) string {
	switch {
	case strings.HasPrefix(agg, "duration:"):
		return "s"
	case agg == "count" || strings.HasPrefix(agg, "share:") || unit == "":
		return ""
	case agg != "integral":
		return unit
	case strings.HasSuffix(unit, "/h"):
		return strings.TrimSuffix(unit, "/h")
	case strings.HasSuffix(unit, "W"):
		return unit + "h"
	}
	return unit + "·h"
}
