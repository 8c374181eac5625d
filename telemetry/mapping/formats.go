package mapping

import (
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/sparkplug"
)

// senmlDecoder reads packs of one encoding.
func senmlDecoder(read func(out *telemetry.Builder, device string, pack []byte, received int64) error) func(*Mapper) Decoder {
	return func(*Mapper) Decoder {
		return DecoderFunc(func(m *Message, out *telemetry.Builder) error { return read(out, m.Device, m.Payload, m.Received) })
	}
}

// sparkplugDecoder remembers the births of edge nodes, and asks for them.
func sparkplugDecoder(m *Mapper) Decoder {
	host := sparkplug.NewHost(m.Send)
	host.Connected = m.Connected
	if m.StateBytesMax > 0 {
		host.LimitMemory(m.StateBytesMax)
	}
	return DecoderFunc(func(m *Message, out *telemetry.Builder) error {
		client := m.Client
		if m.Replay {
			client = ""
		}
		return host.Decode(&sparkplug.Message{
			Client: client, Topic: m.Topic, Payload: m.Payload, Device: m.Device, Received: m.Received, Online: m.online, Uptimes: true,
		}, out)
	})
}
