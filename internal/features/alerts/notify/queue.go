package notify

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/telemetry"
)

// queuedMax bounds the alerts that a worker holds in memory, to about 200 MB. The least severe ones wait in their shards.
const queuedMax = 300_000

// source is an alert log: that of a shard, or that of the cluster alarms.
type source interface {
	query(ctx context.Context, request []byte) ([]byte, error)
	// call returns when the request is applied.
	call(ctx context.Context, request []byte) error
}

// due is an alert that waits for one receiver, with the state of its delivery.
type due struct {
	alertlog.Item
	queue *queue
	scan  int       // the last scan of the queue that returned the alert
	since time.Time // of its arrival in the queue
	group string    // see receiver.groupOf
	lane  lane

	released bool // its group has waited for long enough
	sending  bool

	attempts   int       // that have failed
	probes     int       // failed attempts without other alerts
	batchLimit int       // 0: that of the receiver
	suspected  bool      // a request with the alert has failed while the receiver accepted others
	refusals   int       // times that this has happened to the alert alone
	demoted    bool      // all other alerts go first
	notBefore  time.Time // of the next attempt
	recipients string    // mail addresses that have deferred the alert, one per line; "": all
	deferredAt time.Time
}

// queue mirrors the alerts of one source that are due for one receiver. It reads only their changes.
type queue struct {
	source     source
	alerts     map[string]*due
	cursor     alertlog.Cursor
	scan       int
	omitted    int      // due alerts that are not in the map
	current    bool     // the last fetch has read everything
	unrecorded [][]byte // requests that the source has not applied yet
}

func newQueue(s source) *queue { return &queue{source: s, alerts: map[string]*due{}} }

// fetch brings the queue up to date. After an error, the next call continues.
func (q *queue) fetch(ctx context.Context, query alertlog.Query, r *receiver, limit int) error {
	q.current = false
	if err := q.flush(ctx); err != nil { // the source would offer the same alerts again
		return err
	}
	if q.omitted > 0 && len(q.alerts) < limit/4 {
		q.cursor = alertlog.Cursor{}
	}
	query.Cursor = &q.cursor
	for !q.current {
		request, _ := json.Marshal(query) // its numbers are finite
		response, err := q.source.query(ctx, request)
		if err != nil {
			return err
		}
		result, err := alertlog.ReadResult(response)
		if err != nil {
			return err
		}
		q.apply(&result, r)
		q.trim(limit)
	}
	maps.DeleteFunc(q.alerts, func(_ string, d *due) bool { return d.scan != q.scan && !d.sending })
	if len(q.alerts) == 0 {
		q.alerts = map[string]*due{} // a map does not shrink after a storm
	}
	return nil
}

func (q *queue) apply(result *alertlog.Result, r *receiver) {
	if result.Next.Epoch != q.cursor.Epoch || result.Next.Epoch == 0 {
		q.scan++
		q.omitted = max(0, result.Waiting-len(result.Items))
	}
	q.cursor, q.current = result.Next, !result.More
	now := time.Now()
	for _, item := range result.Items {
		if len(item.Events) > 0 {
			item.Anomaly, item.Raised = item.Events[0].Anomaly, item.Events[0].Time
		}
		d := q.alerts[item.ID]
		if d == nil {
			d = &due{queue: q, since: now}
			q.alerts[item.ID] = d
		} else if d.recipients != "" && differs(&d.Item, &item) {
			d.recipients, d.notBefore = "", now
		}
		d.Item, d.scan = item, q.scan
		r.route(d)
	}
	for _, id := range result.Settled {
		if d := q.alerts[id]; d != nil {
			d.scan = 0
		}
	}
}

// differs reports whether a later state of an alert needs a notification of its own.
func differs(a, b *alertlog.Item) bool {
	return a.Ended != b.Ended || anomaly.Grade(a.Severity) != anomaly.Grade(b.Severity)
}

// trim keeps the most urgent three quarters of a full queue.
func (q *queue) trim(limit int) {
	if len(q.alerts) <= limit {
		return
	}
	list := slices.Collect(maps.Values(q.alerts))
	prioritize(list)
	for _, d := range list[limit*3/4:] {
		if d.sending {
			continue
		}
		delete(q.alerts, d.ID)
		if d.scan == q.scan {
			q.omitted++
		}
	}
}

// flush writes the records of deliveries to the source.
func (q *queue) flush(ctx context.Context) error {
	for ; len(q.unrecorded) > 0; q.unrecorded = q.unrecorded[1:] {
		if err := q.source.call(ctx, q.unrecorded[0]); err != nil {
			return err
		}
	}
	q.unrecorded = nil
	return nil
}

// deviceTurn is the number of alerts of one device that precede less severe alerts of other devices.
const deviceTurn = 10

// The classes of waiting alerts, in the order of delivery.
const (
	classNew = iota
	classSurplus
	classRepeat
	classBudgeted
	classRefused
)

// prioritize sorts alerts by class and severity, and then puts the devices first that are furthest from their thresholds.
// Equally severe alerts of one device keep their order in time.
func prioritize(list []*due) {
	type ranked struct {
		*due
		excess float64
	}
	worst := map[string]float64{}
	for _, d := range list {
		if excess := math.Abs(d.Value - d.Expected); excess > worst[d.Device] {
			worst[d.Device] = excess
		}
	}
	order := make([]ranked, len(list))
	for i, d := range list {
		order[i] = ranked{d, worst[d.Device]}
	}
	slices.SortFunc(order, func(a, b ranked) int {
		return cmp.Or(cmp.Compare(b.Severity, a.Severity), cmp.Compare(b.excess, a.excess),
			cmp.Compare(a.Raised, b.Raised), cmp.Compare(a.Opened, b.Opened), strings.Compare(a.ID, b.ID))
	})
	var classes [classRefused + 1][]*due
	turns := map[string]int{}
	for _, d := range order {
		class := d.class()
		if class == classNew && d.Kind != telemetry.AlertCluster {
			if turns[d.Device]++; turns[d.Device] > deviceTurn {
				class = classSurplus
			}
		}
		classes[class] = append(classes[class], d.due)
	}
	slices.SortStableFunc(classes[classRefused], func(a, b *due) int { return a.notBefore.Compare(b.notBefore) })
	copy(list, slices.Concat(classes[:]...))
}

func (d *due) class() int {
	switch {
	case d.demoted:
		return classRefused
	case d.lane == laneHeld, d.lane == laneSummary:
		return classBudgeted
	case d.Notified && d.Ended == 0 && lastGrade(&d.Item) == anomaly.Grade(d.Severity):
		return classRepeat
	}
	return classNew
}
