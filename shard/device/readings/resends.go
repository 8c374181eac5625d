package readings

import (
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/protocol/resend"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// opDisconnects is the only request. Blocks come through ApplyBlock.
const opDisconnects = 1

// DisconnectsRequest begins a request to which the caller appends orderly disconnects of MQTT clients.
func DisconnectsRequest() []byte {
	return append(device.Request(Kind, feature.PacketReuse), opDisconnects)
}

// Apply implements device.Component.
func (s *State) Apply(_ device.At, request []byte) ([]byte, error) {
	if len(request) == 0 || request[0] != opDisconnects {
		return nil, format.Unknown("readings request")
	}
	list, err := resend.DecodeDisconnects(request[1:])
	for _, d := range list {
		s.resends.Disconnected(d)
	}
	return nil, err
}

// repeats reports whether a message with a DupKey has been stored before, and remembers it.
func (s *State) repeats(b *block.Block, e *block.Entry, a arrival) bool {
	packet := b.PacketOf(e)
	if packet == nil {
		return s.dups.repeats(e.Dup, e.Retry, a, s.origins)
	}
	m := resend.Message{Packet: *packet, Key: e.Dup, Retry: e.Retry}
	stored := s.isStored(b, e)
	// Without a connection, only the nodes and times show that a resend has overtaken its original.
	if m.Connection == 0 && s.dups.repeats(e.Dup, e.Retry, a, s.origins) && !e.Retry {
		m.Retry = true
		stored = s.resends.Judge(&m) == resend.Repeat
	}
	s.resends.Record(&m, !stored)
	return stored
}

// isStored reports whether a message is a known repeat. It changes nothing.
func (s *State) isStored(b *block.Block, e *block.Entry) bool {
	packet := b.PacketOf(e)
	if packet == nil {
		return e.Retry && s.dups.recent(e.Dup, e.Received)
	}
	verdict := s.resends.Judge(&resend.Message{Packet: *packet, Key: e.Dup, Retry: e.Retry})
	return verdict == resend.Repeat || verdict == resend.Unknown && s.storedBeforeUpgrade(b, e)
}

// storedBeforeUpgrade recognizes the resend of a message from before feature level 21. Its key lacks the topic and outlives
// the packet ID, so it counts only if the message would change no latest value, and only until the window is full.
func (s *State) storedBeforeUpgrade(b *block.Block, e *block.Entry) bool {
	if !s.dups.has(e.Dup) || s.resends.Len() == dupKeysMax {
		return false
	}
	if b.PacketOf(e).Connection == 0 { // an import resends many values of each sensor
		return true
	}
	dev, known := s.devices.Find(b.Devices[e.Device])
	for _, r := range b.ReadingsOf(e) {
		if !known {
			return false
		}
		if _, same := s.latestOf(dev, b.Sensors[r.Sensor], r.Value); !same {
			return false
		}
	}
	return true
}
