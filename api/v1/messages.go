package v1

import (
	"encoding/base64"
	"fmt"
)

// MessagesLimitMax bounds the live messages of one response.
const MessagesLimitMax = 1000

// MessageOutcome is what Sluice made of a message.
type MessageOutcome string

// The outcomes of a message.
const (
	MessageReadings    MessageOutcome = "readings"
	MessageDuplicate   MessageOutcome = "duplicate"
	MessageNoMapping   MessageOutcome = "no_mapping"
	MessageQuarantined MessageOutcome = "quarantined"
	MessageRefused     MessageOutcome = "refused"
	MessageUnknown     MessageOutcome = "unknown"
)

// Message is a publish as its client sent it, with its outcome.
type Message struct {
	Received *Time  `json:"received,omitempty" doc:"absent for a stored retained message"`
	Topic    string `json:"topic" example:"devices/pump-7/telemetry" doc:"empty for telemetry that was sent over HTTP without a topic"`
	From     string `json:"from,omitempty" doc:"client id of the publisher, or user/NAME"`
	QoS      int    `json:"qos"`
	Retain   bool   `json:"retain,omitempty"`
	Bytes    int    `json:"bytes" doc:"payload size"`
	Payload  string `json:"payload" doc:"the first 64 KiB; base64 if not UTF-8"`
	Encoding string `json:"payload_encoding,omitempty" enum:"base64" doc:"present when payload is base64"`

	Truncated bool `json:"truncated,omitempty" doc:"payload is only the start"`

	Outcome      MessageOutcome   `json:"outcome" enum:"readings,duplicate,no_mapping,quarantined,refused,unknown" doc:"for a stored retained message, the result of the current mappings"`
	Reason       string           `json:"reason,omitempty" doc:"why all or a part of the message gave no readings"`
	Readings     []MessageReading `json:"readings,omitempty" doc:"the first 20"`
	ReadingCount int              `json:"reading_count,omitempty"`
}

// MessageReading is one value of a Message.
type MessageReading struct {
	Device string `json:"device_id"`
	Sensor string `json:"sensor"`
	Value  string `json:"value" doc:"a number, a boolean or a quoted text, and then any status in parentheses"`
}

// SetPayload takes a payload of which b is the beginning.
func (m *Message) SetPayload(b []byte, size int) {
	var text RetainedMessage
	text.SetPayload(b, size)
	m.Bytes = size
	m.Payload = text.Payload
	m.Encoding = text.Encoding
	m.Truncated = len(b) < size
}

// MessageList answers GET /api/v1/messages.
type MessageList struct {
	Messages []Message `json:"messages" nullable:"false" doc:"live messages, the oldest first"`
	Since    Time      `json:"since" doc:"time since which the filter has been watched"`
	Skipped  uint64    `json:"skipped" doc:"matching messages that sampling has left out, since the cursor or the start of the watch"`
	Next     string    `json:"next" doc:"cursor for the messages after these"`

	Retained     []Message `json:"retained,omitempty" doc:"the first 100 retained messages by topic, if requested"`
	MoreRetained bool      `json:"more_retained,omitempty" doc:"GET /api/v1/retained lists the others"`

	Warnings []string `json:"warnings,omitempty" doc:"reasons why further messages may be missing"`
}

// PublishRequest is the body of POST /api/v1/messages.
type PublishRequest struct {
	Topic    string `json:"topic" example:"devices/pump-7/telemetry"`
	Payload  string `json:"payload"`
	Encoding string `json:"payload_encoding,omitempty" enum:"base64" doc:"set it if payload is base64"`
	QoS      int    `json:"qos,omitempty" minimum:"0" maximum:"1"`
	Retain   bool   `json:"retain,omitempty" doc:"with an empty payload, this deletes the retained message"`
}

// SetPayload takes any bytes.
func (r *PublishRequest) SetPayload(b []byte) { r.Payload, r.Encoding = textOrBase64(b) }

// Decoded returns the bytes of the payload.
func (r *PublishRequest) Decoded() ([]byte, error) {
	if r.Encoding == "" {
		return []byte(r.Payload), nil
	}
	b, err := base64.StdEncoding.DecodeString(r.Payload)
	if err != nil {
		return nil, fmt.Errorf("decode the payload as base64: %w", err)
	}
	return b, nil
}
