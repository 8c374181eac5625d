package machine

import (
	"encoding/json"
	"fmt"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/shard/device/lifecycle"
)

// Queries to [Devices] for edge agents, by their first byte.
const (
	askSite         = 's'
	askSiteRevision = 'r'
)

// SiteQuery asks for the edgeproto.DeviceSettings of a site's devices. The response is a JSON object with all of them by ID.
type SiteQuery struct {
	Devices    edgeproto.Devices
	Attributes []string
	Shadow     []string `json:",omitempty"` // see rules.Rule.ShadowKeys
}

// Encode returns the request.
func (q *SiteQuery) Encode() []byte {
	b, _ := json.Marshal(q) // it has only strings
	return append([]byte{askSite}, b...)
}

// SiteRevisionQuery asks for a few bytes that change whenever an operator changes the response to a SiteQuery, or a device is added.
func SiteRevisionQuery() []byte { return []byte{askSiteRevision} }

// noteRequest advances the revision for a request that may change the settings of a device.
func (s *state) noteRequest(e *device.Entry) {
	switch e.Kind {
	case Devices, Handover, attributes.Kind, lifecycle.Kind, credentials.Kind:
		s.siteRevision = s.index
	case anomalies.Kind:
		if anomalies.ChangesDevice(e.Body) {
			s.siteRevision = s.index
		}
	}
}

func (s *state) querySiteRevision(lock sync.Locker) []byte {
	lock.Lock()
	defer lock.Unlock()
	if s.siteRevision == 0 { // after a restore or a resize
		s.siteRevision = s.index
	}
	return wire.AppendUint(wire.AppendUint(nil, s.siteRevision), uint64(s.devices.Count()))
}

func (s *state) querySite(lock sync.Locker, request []byte) ([]byte, error) {
	var q SiteQuery
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, fmt.Errorf("decode site query: %w", err)
	}
	lock.Lock()
	normal := s.anomalies.Edge.Normal()
	lock.Unlock()
	out, x := map[string]edgeproto.DeviceSettings{}, &subject{s: s}
	devices{s}.scan(lock, &selection{registered: true}, q.Devices.Contains, func(id string) {
		d := edgeproto.DeviceSettings{Attributes: map[string]string{}, Shadow: map[string]string{}, Muted: s.anomalies.Muted(id), Normal: normal[id]}
		if x.find(id); x.dev != device.None {
			d.MaintenanceUntil = s.anomalies.MaintenanceUntil(x.dev)
		}
		for _, key := range q.Attributes {
			if value, ok := x.Attribute(key); ok {
				d.Attributes[key] = value
			}
		}
		for _, key := range q.Shadow {
			if value, ok := s.features.ShadowValue(id, key); ok {
				d.Shadow[key] = value
			}
		}
		out[id] = d
	}, func() {})
	return json.Marshal(out)
}
