package monitor

import (
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// closedKept is the number of closed anomalies from which the detectors can still learn that they were normal.
	closedKept = 256
	// inventoryMax keeps an inventory within 64 KiB. With more open alerts, it waits.
	inventoryMax = 600
)

// record connects an anomaly of the components with its alert.
type record struct {
	Internal string // the components' ID, which is unique only in this state
	ID       string
	Device   string
	Epoch    uint32 `json:",omitempty"` // of the opening
	Missing  bool   `json:",omitempty"`
	Normal   bool   `json:",omitempty"` // local subscribers have seen it close, but its rule still fires
}

// event is an alert that waits for an Output.
type event struct {
	Alert edge.Alert
	Local anomaly.Transition // None is not published locally
}

// collect moves the components' events to the outbox. m is the message that caused them, if any.
func (h *host) collect(m *edgeproto.Message) {
	events := h.anomalies.TakeEvents()
	if len(events) == 0 {
		h.cleared = h.cleared[:0]
		return
	}
	for i := range events {
		if e := &events[i]; e.For&anomalies.Receivers != 0 {
			h.enqueue(e, m)
		}
	}
	if h.cleared, h.Events = h.cleared[:0], h.Events+len(events); h.Events >= closedKept {
		h.Events, h.Closed = 0, slices.Delete(h.Closed, 0, max(0, len(h.Closed)-closedKept))
		h.anomalies.Compact(func(id string) bool {
			return slices.ContainsFunc(h.Closed, func(r *record) bool { return r.Internal == id })
		})
	}
}

func (h *host) enqueue(e *anomalies.Event, m *edgeproto.Message) {
	a, r := e.Anomaly, h.Open[e.ID]
	missing := a.Cause == anomaly.CauseMissing.String()
	now, epoch := h.clockOf(&a, missing, m)
	if r == nil {
		if e.Transition != anomaly.Opened {
			return
		}
		r = &record{Internal: a.ID, ID: anomalies.EdgeID(&a), Device: a.Device, Epoch: epoch, Missing: missing}
		h.Open[e.ID] = r
		h.count(r, 1)
	}
	out := event{Alert: edge.Alert{OpenedEpoch: r.Epoch}, Local: e.Transition}
	if e.Transition == anomaly.Closed {
		if a.Closed == a.Opened && epoch != r.Epoch { // the components compared times of different clocks
			a.Closed = now
		}
		out.Alert.ClosedEpoch, out.Alert.Cleared = epoch, slices.Contains(h.cleared, e.ID)
		delete(h.Open, e.ID)
		h.Closed = append(h.Closed, r)
		h.count(r, -1)
	}
	if r.Normal {
		out.Local = anomaly.None
	}
	a.ID = r.ID
	out.Alert.Anomaly = a
	out.Alert.Announced = e.Transition != anomaly.Opened
	h.Outbox = append(h.Outbox, out)
}

// clockOf returns the current time and epoch of the clock that dates a change of an anomaly.
func (h *host) clockOf(a *telemetry.Anomaly, missing bool, m *edgeproto.Message) (int64, uint32) {
	dev, known := h.devices.Find(a.Device)
	switch {
	case m != nil && !missing:
		return m.Time, m.Epoch
	case missing || !known || a.Closed == h.Now || a.Normal || h.locals.Peek(dev).agentTime:
		return h.Now, h.Epoch
	}
	return h.locals.Peek(dev).latest, 0
}

func (h *host) count(r *record, change int) {
	if r.Missing {
		return
	}
	if h.open[r.Device] += change; h.open[r.Device] == 0 {
		delete(h.open, r.Device)
	}
}

// flush empties the outbox.
func (h *host) flush(out edge.Output) {
	for i := range h.Outbox {
		e := &h.Outbox[i]
		a := &e.Alert.Anomaly
		if e.Local != anomaly.None {
			shown := *a
			if shown.Closed != 0 {
				shown.Closed = max(shown.Closed, shown.Opened)
			}
			topic, payload := anomalies.Message(&shown, e.Local)
			e.Alert.Local = &edge.Packet{Topic: topic, Payload: payload}
		}
		if e.Local == anomaly.Opened {
			h.reducer.Release(a.Device, a.Opened, e.Alert.OpenedEpoch, out)
		}
		out.Alert(&e.Alert)
	}
	h.Outbox = nil
}

func (h *host) inventoryDue() bool {
	return len(h.Analytics.Scope) > 0 && h.Inventoried != uint64(h.Epoch)+1 && len(h.Open) <= inventoryMax
}

// takeInventory lists the open alerts once per epoch, in case the state was lost or rolled back.
func (h *host) takeInventory() {
	if !h.inventoryDue() {
		return
	}
	a := edgeproto.Alert{Inventory: true, Anomaly: telemetry.Anomaly{Opened: h.Now}}
	for _, r := range h.Open {
		a.Open = append(a.Open, anomalies.AgentID(r.ID))
	}
	slices.Sort(a.Open)
	h.Inventoried = uint64(h.Epoch) + 1
	h.Outbox = append(h.Outbox, event{Alert: edge.Alert{Alert: a, OpenedEpoch: h.Epoch}})
}

// markNormal applies an operator's verdict. Repeating it changes nothing.
func (h *host) markNormal(dev uint32, id string) {
	records := append(slices.Collect(maps.Values(h.Open)), h.Closed...)
	i := slices.IndexFunc(records, func(r *record) bool { return anomalies.AgentID(r.ID) == id })
	if i < 0 || records[i].Normal {
		return
	}
	r := records[i]
	for _, a := range h.anomalies.Open(dev) {
		if a.ID == r.Internal && anomalies.IsRuleAlert(&a) { // it stays open here, so that the cluster learns when the rule clears
			r.Normal, a.ID, a.Normal, a.Closed = true, r.ID, true, h.Now
			h.Outbox = append(h.Outbox, event{edge.Alert{Alert: edgeproto.Alert{Anomaly: a}, OpenedEpoch: r.Epoch, ClosedEpoch: h.Epoch}, anomaly.Closed})
			return
		}
	}
	for _, s := range h.locals.Peek(dev).streams {
		if s.alerts.Open != nil && s.alerts.Open.ID == r.Internal {
			s.alerts.Open, s.alerts.Silent = nil, true
		}
	}
	_ = h.request(anomalies.Normal(r.Internal)) // it fails only if the anomaly is forgotten
}
