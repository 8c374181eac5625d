package coap

import (
	"encoding/json"
	"time"
	"unicode/utf8"

	"github.com/fxamacker/cbor/v2"
	"github.com/plgd-dev/go-coap/v3/message"
	"github.com/plgd-dev/go-coap/v3/message/codes"

	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/senml"
	"github.com/sluice-iot/sluice/telemetry/transcode"
)

// contentFormat tells JSON from CBOR by the first byte, unless the request names a specific format.
func contentFormat(r *request, body []byte) message.MediaType {
	declared, _ := r.number(message.ContentFormat)
	if f := message.MediaType(declared); f != message.TextPlain && f != message.AppOctets {
		return f
	}
	if transcode.LooksLikeCBOR(body) {
		return message.AppCBOR
	}
	return message.AppJSON
}

// convert replaces the payload with JSON.
func convert(p *telemetry.Publish, format message.MediaType) (err error) {
	if len(p.Payload) == 0 {
		return failure(codes.BadRequest, "the payload is empty")
	}
	switch format {
	case message.AppJSON:
		return nil
	case message.AppCBOR:
		if p.Payload, err = transcode.CBOR(p.Payload); err != nil {
			return failure(codes.BadRequest, "%v", err)
		}
		return nil
	case message.AppSenmlJSON:
		return convertSenML(p, senml.JSON)
	case message.AppSenmlCbor:
		return convertSenML(p, senml.CBOR)
	}
	return failure(codes.UnsupportedMediaType, "use JSON (50), CBOR (60) or SenML (110, 112)")
}

func convertSenML(p *telemetry.Publish, read func(*telemetry.Builder, string, []byte, int64) error) error {
	device := ""
	if t := telemetry.ParseTopic(p.Topic); t.Kind == telemetry.TopicDevice {
		device = t.ID
	}
	var b telemetry.Builder
	if err := read(&b, device, p.Payload, clock.Micros(time.Now())); err != nil {
		return failure(codes.BadRequest, "invalid SenML: %v", err)
	}
	if b.Count() == 0 {
		return failure(codes.BadRequest, "the SenML pack has no values")
	}
	p.Source, p.Payload = p.Payload, b.Payload()
	return nil
}

// encodeCommand embeds a payload of the requested format as it is, and any other one as text or bytes.
func encodeCommand(c *commandstate.Command, remaining time.Duration, format message.MediaType) ([]byte, error) {
	out := struct {
		ID        string `json:"id"`
		Name      string `json:"name,omitempty"`
		ExpiresIn int64  `json:"expires_in"`
		Payload   any    `json:"payload,omitempty"`
		Text      string `json:"text,omitempty"`
		Bytes     []byte `json:"base64,omitempty" cbor:"bytes,omitempty"`
	}{ID: c.ID, Name: c.Name, ExpiresIn: int64(remaining.Seconds())}
	switch {
	case format == message.AppJSON && c.Format() == "json" && json.Valid(c.Payload):
		out.Payload = json.RawMessage(c.Payload)
	case format == message.AppCBOR && c.Format() == "cbor" && cbor.Wellformed(c.Payload) == nil:
		out.Payload = cbor.RawMessage(c.Payload)
	case utf8.Valid(c.Payload):
		out.Text = string(c.Payload)
	default:
		out.Bytes = c.Payload
	}
	if format == message.AppCBOR {
		return cbor.Marshal(out)
	}
	return json.Marshal(out)
}
