package agent

import (
	"context"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/local"
	"github.com/sluice-iot/sluice/telemetry"
)

// mirror is the intake of Modbus and OPC UA. It also gives their messages to local subscribers.
type mirror struct {
	edge.Intake
	local *local.Server
}

func (m mirror) Publish(ctx context.Context, p *telemetry.Publish, done func(telemetry.Result)) {
	for _, message := range gjson.ParseBytes(p.Payload).Array() {
		payload := strings.ReplaceAll(message.Raw, `\u000b"`, `"`) // telemetry.Moments marks a text such as "OFF" for the parser
		m.local.Publish(&edge.Packet{Topic: "devices/" + message.Get("device_id").Str + "/telemetry", Payload: []byte(payload)})
	}
	m.Intake.Publish(ctx, p, done)
}
