package mapping

import (
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/devicetag"
	"github.com/sluice-iot/sluice/telemetry/senml"
)

// The kinds of payloads whose values a rule finds by paths.
const (
	kindJSON     = "json"
	kindNumber   = "number"
	kindText     = "text"
	kindCBOR     = "cbor"
	kindProtobuf = "protobuf"
)

const kindOPCUA = "opcua"

// decoders are the kinds of payloads that name devices, sensors and times themselves. A Mapper makes one
// Decoder of each kind, which lives as long as the Mapper, whatever becomes of the rules.
var decoders = map[string]func(*Mapper) Decoder{
	kindOPCUA:    func(*Mapper) Decoder { return DecoderFunc(opcua) },
	"senml":      senmlDecoder(senml.JSON),
	"senml-cbor": senmlDecoder(senml.CBOR),
	"sparkplug":  sparkplugDecoder,
	"telegraf":   func(*Mapper) Decoder { return DecoderFunc(telegraf) },
}

// Decoder reads payloads of one kind. It may be called from many goroutines.
type Decoder interface {
	// Decode writes the messages of a payload to out, in the same order each time. After an error nothing
	// of it is stored, and the payload goes to quarantine with the error's text.
	Decode(m *Message, out *telemetry.Builder) error
}

// DecoderFunc is a Decoder without a state.
type DecoderFunc func(m *Message, out *telemetry.Builder) error

// Decode implements Decoder.
func (f DecoderFunc) Decode(m *Message, out *telemetry.Builder) error { return f(m, out) }

// Message is one publish and what its rule says about it.
type Message struct {
	Topic    string
	Payload  []byte
	Client   string // MQTT client id
	User     string // name that the client connected with; "" for none
	Received int64  // microseconds since the epoch
	Replay   bool   // it comes out of the quarantine, not from its client: Client and User are the name of the device

	// Device is what the rule gives as the device, for a Decoder whose payload names none; "" if it gives
	// none. It is a valid id.
	Device string

	online []string // see sparkplug.Message.Online

	tags   *devicetag.Tracker // see Mapper.DeviceTags
	merges *Merges            // nil: only this message is checked
}

// Kinds lists what a rule can name as its payload.
func Kinds() []string {
	return slices.Concat([]string{kindJSON, kindNumber, kindText, kindCBOR, kindProtobuf}, slices.Sorted(maps.Keys(decoders)))
}
