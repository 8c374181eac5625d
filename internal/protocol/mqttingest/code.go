package mqttingest

import (
	"strings"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/telemetry"
)

// The refusals that do not depend on the client.
var (
	CodeBadDevice    = packets.Code{Code: packets.ErrTopicNameInvalid.Code, Reason: telemetry.ErrDeviceID.Error()}
	CodeBadTopic     = packets.Code{Code: packets.ErrTopicNameInvalid.Code, Reason: "topic has more than 32 levels or 1024 bytes"}
	CodeTooLarge     = packets.Code{Code: packets.ErrQuotaExceeded.Code, Reason: "payload too large"}
	CodeRetainedFull = packets.Code{Code: packets.ErrQuotaExceeded.Code, Reason: "too many retained messages"}
)

// ReasonCode returns the code that acknowledges a result. Success means that the whole publish is durable, and a refusal
// that none of it is. Otherwise known is false: the publish must stay unacknowledged, so that the client sends it again.
func ReasonCode(r *telemetry.Result) (code packets.Code, known bool) {
	switch stored := r.Applied + r.Duplicate; {
	case r.Unknown > 0 || r.Refused > 0 && stored+r.Quarantined > 0 || stored+r.Quarantined+r.Refused == 0:
		return packets.Code{}, false
	case r.Refused > 0:
		return refusalCode(r), true
	case stored == 0:
		return packets.Code{Code: packets.ErrPayloadFormatInvalid.Code, Reason: r.Reason}, true
	}
	return packets.CodeSuccess, true
}

// PermanentlyRefused reports whether a whole publish was refused, and a retry would be refused too.
func PermanentlyRefused(r *telemetry.Result) bool {
	return r.Refused > 0 && r.Reason != "" && r.Refusal != telemetry.RefusalQuota && r.Applied+r.Duplicate+r.Quarantined+r.Unknown == 0
}

// CodeUnwanted is for what may have been meant as telemetry: a typing error in the topic
// would go unnoticed for ever.
var CodeUnwanted = packets.Code{Code: packets.CodeNoMatchingSubscribers.Code, Reason: "no matching subscribers; publish telemetry to devices/ID/telemetry or gateways/ID/telemetry"}

// NoSubscribers returns the code for a publish that is not telemetry and has no subscriber.
func NoSubscribers(topic string) packets.Code {
	if strings.HasPrefix(topic, "devices/") || strings.HasPrefix(topic, "gateways/") {
		return CodeUnwanted
	}
	return packets.Code{Code: CodeUnwanted.Code}
}

func refusalCode(r *telemetry.Result) packets.Code {
	switch r.Refusal {
	case telemetry.RefusalTopic:
		return packets.Code{Code: packets.ErrTopicNameInvalid.Code, Reason: r.Reason}
	case telemetry.RefusalDenied:
		return packets.Code{Code: packets.ErrNotAuthorized.Code, Reason: r.Reason}
	}
	return packets.Code{Code: packets.ErrQuotaExceeded.Code, Reason: r.Reason} // too large included: 0x95 is no ack code
}
