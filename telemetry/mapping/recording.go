package mapping

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/telemetry"
)

// recordBytesMax is the longest line of a recording: the largest payload that a broker takes, escaped.
const recordBytesMax = 8 << 20

// Recording reads recorded messages, one a line: what mosquitto_sub -v writes, TOPIC PAYLOAD, and objects
// with topic and payload, as -F %j writes them. They may have client, user, tst (the time of receipt), and
// payload_hex in place of payload for one that is no text. now is the time of receipt of the others.
func Recording(r io.Reader, now int64) iter.Seq2[Message, error] {
	return func(yield func(Message, error) bool) {
		lines := bufio.NewScanner(r)
		lines.Buffer(nil, recordBytesMax)
		n := 0
		for lines.Scan() {
			n++
			text := bytes.TrimRight(lines.Bytes(), "\r")
			if len(text) == 0 {
				continue
			}
			m, err := recorded(text, now)
			if err != nil {
				err = fmt.Errorf("line %d of the recording: %w", n, err)
			}
			if !yield(m, err) {
				return
			}
		}
		if err := lines.Err(); err != nil {
			yield(Message{}, fmt.Errorf("read line %d of the recording: %w", n+1, err))
		}
	}
}

// cutTopic splits TOPIC PAYLOAD. A topic may have blanks, and JSON tells where it ends.
func cutTopic(text []byte) (topic, payload []byte, found bool) {
	for _, begin := range []string{" {", " ["} {
		if i := bytes.Index(text, []byte(begin)); i > 0 && gjson.ValidBytes(text[i+1:]) {
			return text[:i], text[i+1:], true
		}
	}
	return bytes.Cut(text, []byte(" "))
}

func recorded(text []byte, now int64) (Message, error) {
	if text[0] != '{' || !gjson.ValidBytes(text) {
		topic, payload, found := cutTopic(text)
		if !found {
			return Message{}, errors.New("expected TOPIC PAYLOAD, as written by mosquitto_sub -v, or an object with topic and payload")
		}
		if string(payload) == "(null)" { // mosquitto_sub's word for an empty one
			payload = nil
		}
		return Message{Topic: string(topic), Payload: bytes.Clone(payload), Received: now}, nil
	}
	line := gjson.ParseBytes(text)
	payload := member(line, "payload")
	m := Message{Topic: member(line, "topic").Str, Payload: []byte(spelling(payload)), Client: member(line, "client").Str, User: member(line, "user").Str, Received: now}
	if m.Topic == "" {
		return m, errors.New("the object has no topic")
	}
	if digits := member(line, "payload_hex"); digits.Type == gjson.String {
		var err error
		if m.Payload, err = hex.DecodeString(digits.Str); err != nil {
			return m, fmt.Errorf("payload_hex: %w", err)
		}
	}
	if at := member(line, "tst"); at.Type != gjson.Null {
		raw := strings.Replace(strings.Replace(at.Raw, "Z+", "+", 1), "Z-", "-", 1) // mosquitto_sub writes Z before the zone
		t, _, ok := telemetry.TimeOf([]byte(raw), nil, now)
		if !ok {
			return m, fmt.Errorf("tst: %s is not a valid time", at.Raw)
		}
		m.Received = t
	}
	return m, nil
}
