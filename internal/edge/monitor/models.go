package monitor

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/anomaly/scoring"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// memoryPerFileByte covers a model's file, its loaded form and its copy in a snapshot.
const memoryPerFileByte = 4

type model struct {
	*edgeproto.Model
	loaded  *scoring.Model // nil if there is a problem
	problem string
}

// stream is the state of one model for one device.
type stream struct {
	*scoring.Stream
	model  *model
	alerts scoring.Alerts
	epoch  uint32 // of the current row
	rewind bool   // the current message may be older than that row
}

func sameModel(a, b *edgeproto.Model) bool {
	return a.Name == b.Name && a.Missing == b.Missing && slices.Equal(a.Features, b.Features) && slices.Equal(a.Outputs, b.Outputs) && bytes.Equal(a.File, b.File)
}

func (m *model) explain(reason string) string {
	return fmt.Sprintf("processing: the cluster monitors devices of model %s, which %s", m.Name, reason)
}

const reasonMemory = "exceeds processing.model_memory"

// loadModels leaves the streams uncounted until they are updated.
func (h *host) loadModels() {
	old := h.models
	h.models, h.modelBytes = nil, 0
	for i := 0; h.Config.Monitor && i < len(h.Analytics.Models); i++ {
		m := &model{Model: &h.Analytics.Models[i]}
		size := memoryPerFileByte * int64(len(m.File))
		switch same := slices.IndexFunc(old, func(o *model) bool { return o.loaded != nil && sameModel(o.Model, m.Model) }); {
		case size == 0:
			m.problem = m.explain("is too large for an agent")
		case h.modelBytes+size > int64(h.Config.ModelMemory):
			m.problem = m.explain(reasonMemory)
		case same >= 0:
			m.loaded = old[same].loaded
		default:
			var err error
			if m.loaded, err = scoring.Load(m.File, scoring.Spec{Features: m.Features, Outputs: m.Outputs, Missing: m.Missing}); err != nil {
				m.problem = m.explain("cannot be loaded: " + err.Error())
			}
		}
		if h.models = append(h.models, m); m.loaded != nil {
			h.modelBytes += size
		}
	}
}

// assigned returns the version of a model that runs on a device, or nil.
func (h *host) assigned(name, id string) (version *model) {
	for _, m := range h.models {
		if m.Name != name {
			continue
		}
		if _, listed := slices.BinarySearch(m.Devices, id); listed {
			return m
		} else if m.Default {
			version = m
		}
	}
	return version
}

// newStream returns nil if the model cannot run.
func (h *host) newStream(m *model, id string) *stream {
	if m == nil || m.loaded == nil || h.modelBytes+int64(m.loaded.Features.StreamBytes()) > int64(h.Config.ModelMemory) {
		return nil
	}
	h.modelBytes += int64(m.loaded.Features.StreamBytes())
	s := &stream{Stream: m.loaded.Features.NewStream(), model: m, alerts: scoring.Alerts{Model: m.Name, Device: id}}
	s.SetFirst(m.First[id])
	return s
}

// openStreams starts the models that read a message. If one cannot run, it returns the reason.
func (h *host) openStreams(dev uint32, message *edgeproto.Message) (problem string) {
	l, id := h.locals.At(dev), h.devices.Devices.Peek(dev).ID
	for _, m := range h.models {
		if slices.ContainsFunc(l.streams, func(s *stream) bool { return s.model == m }) || h.assigned(m.Name, id) != m ||
			!slices.ContainsFunc(message.Readings, func(r telemetry.Reading) bool { return slices.Contains(m.Sensors, r.Sensor) }) {
			continue
		}
		if m.problem != "" {
			return m.problem
		}
		s := h.newStream(m, id)
		if s == nil {
			return m.explain(reasonMemory)
		}
		l.streams = append(l.streams, s)
	}
	return ""
}

// updateStreams moves a device's windows and alerts to the versions that are assigned now.
func (h *host) updateStreams(dev uint32, id string) {
	l := h.locals.At(dev)
	var streams []*stream
	for _, old := range l.streams {
		s := h.newStream(h.assigned(old.model.Name, id), id)
		if s == nil || s.model.loaded.Kind != old.model.loaded.Kind {
			h.post(old.alerts.Close(h.Now))
		}
		if s != nil {
			s.Continue(old.Stream)
			s.SetFirst(s.model.First[id])
			s.alerts, s.epoch, streams = old.alerts, old.epoch, append(streams, s)
		}
	}
	l.streams = streams
}

func (h *host) post(a *telemetry.Anomaly) {
	if a != nil {
		_ = h.request(anomalies.Post([]telemetry.Anomaly{*a})) // it fails only if it is malformed
	}
}

// runModels returns the outputs for the rows that a message completes. The cluster scores imported rows.
func (h *host) runModels(dev uint32, m *edgeproto.Message, marks []readings.Mark) (derived []edgeproto.Message) {
	for _, s := range h.locals.Peek(dev).streams {
		ended := func() {
			if s.Time() == m.Time {
				s.epoch = m.Epoch
			}
			if row := s.Row(); !row.Imported && h.responsible() {
				derived = h.score(derived, dev, s, row)
			}
		}
		if s.rewind {
			s.Flush(ended)
			s.Rewind()
		}
		for i, mark := range marks {
			p := store.Point{Sensor: m.Readings[i].Sensor, Time: m.Time, Value: m.Readings[i].Value.Float64(), Quality: mark.Quality}
			if m.Backfill == telemetry.BackfillQuiet {
				p.Quality |= telemetry.QualityImported
			}
			if mark.Stored() && h.declared.Of(dev, p.Sensor).Allows(p.Value) {
				s.Add(&p, ended)
			}
		}
		if s.rewind = false; s.Time() == m.Time {
			s.epoch = m.Epoch
		}
	}
	return derived
}

// score appends the outputs of a row to derived, after the rules have seen them.
func (h *host) score(derived []edgeproto.Message, dev uint32, s *stream, row scoring.Row) []edgeproto.Message {
	results, err := s.model.loaded.Run(context.Background(), []scoring.Row{row})
	if err != nil {
		h.problems[fmt.Sprintf("processing: model %s has failed on some rows", s.model.Name)] = true
		return derived
	}
	if results[0].Verdict != nil {
		if h.post(s.alerts.Observe(row.Time, &results[0])); h.muted(s.alerts.Device) || h.Now < h.anomalies.MaintenanceUntil(dev) {
			if a := s.alerts.Open; a != nil && h.Open[a.ID] == nil { // suppressed, so a later row must open it
				s.alerts.Open = nil
			}
		}
	}
	m := edgeproto.Message{Epoch: s.epoch}
	m.Message = telemetry.Message{Device: s.alerts.Device, Time: row.Time, Backfill: telemetry.BackfillNotify, Derived: true, Monitored: true}
	for k, x := range results[0].Values {
		if math.IsNaN(x) || math.IsInf(x, 0) {
			h.problems[fmt.Sprintf("processing: some outputs of model %s were not finite", s.model.Name)] = true
		} else {
			m.Readings = append(m.Readings, s.model.loaded.Reading(s.model.Name, k, x))
		}
	}
	if len(m.Readings) > 0 {
		if derived = append(derived, m); !s.rewind {
			h.apply(dev, &m, true)
		}
	}
	h.collect(&m)
	return derived
}
