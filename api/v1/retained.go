package v1

import (
	"unicode/utf8"
)

// RetainedLimitMax bounds a page of retained messages.
const RetainedLimitMax = 10_000

// RetainedMessage is a message that its topic keeps for later subscribers.
type RetainedMessage struct {
	Topic    string `json:"topic" example:"zigbee2mqtt/lamp"`
	Bytes    int    `json:"bytes" doc:"payload size"`
	QoS      int    `json:"qos"`
	Expires  *Time  `json:"expires,omitempty"`
	From     string `json:"from,omitempty" doc:"client id of the publisher"`
	Payload  string `json:"payload" doc:"start of the payload, or all of it if the filter has no wildcards; base64 if not UTF-8"`
	Encoding string `json:"payload_encoding,omitempty" enum:"base64" doc:"present when payload is base64"`
}

// SetPayload takes a payload of which b is the beginning.
func (m *RetainedMessage) SetPayload(b []byte, size int) {
	m.Bytes = size
	for cut := 0; len(b) < size && len(b) > 0 && cut < utf8.UTFMax && !utf8.Valid(b); cut++ {
		b = b[:len(b)-1] // a character is cut in two
	}
	m.Payload, m.Encoding = textOrBase64(b)
}

// RetainedList answers GET /api/v1/retained.
type RetainedList struct {
	Retained []RetainedMessage `json:"retained" nullable:"false"`
	Next     string            `json:"next,omitempty" doc:"cursor for the next page; absent on the last page"`
}

// Cleared answers DELETE /api/v1/retained.
type Cleared struct {
	Deleted int    `json:"deleted"`
	Next    string `json:"next,omitempty" doc:"if present, more messages may match: repeat the request with this cursor"`
}
