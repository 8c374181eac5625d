package v1

// PublishBatch is the body of POST /api/v1/telemetry/publishes.
type PublishBatch struct {
	Client    string         `json:"client" minLength:"1" maxLength:"128" doc:"equivalent of an MQTT client id; used with packet_id to deduplicate messages without a timestamp"`
	Publishes []BatchPublish `json:"publishes" maxItems:"1024" nullable:"false"`
}

// BatchPublish is the equivalent of an MQTT PUBLISH with QoS 1.
type BatchPublish struct {
	Topic    string `json:"topic" doc:"devices/ID/telemetry or gateways/ID/telemetry"`
	Payload  []byte `json:"payload"`
	PacketID uint16 `json:"packet_id"`
	Dup      bool   `json:"dup,omitempty" doc:"the message may have been sent before"`
}

// PublishAcks answers a PublishBatch.
type PublishAcks struct {
	Acks []PublishAck `json:"acks" nullable:"false" doc:"one acknowledgement per publish, in request order"`
}

// PublishAck is the equivalent of a PUBACK.
type PublishAck struct {
	Code   byte   `json:"code" doc:"MQTT 5 reason code: 0 stored, 135 denied, 144 invalid topic, 149 too large, 151 quota exceeded (retry later), 153 quarantined"`
	Reason string `json:"reason,omitempty"`
}
