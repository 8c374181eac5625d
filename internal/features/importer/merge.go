package importer

import "bytes"

const (
	sensorsMember = `,"sensors":{`
	messageEnd    = "}}"
	// mergedBytesMax keeps a merged message far below the limit on sensors, and the search for a repeated one short.
	mergedBytesMax = 1 << 10
)

// splitMessage returns the parts of a message that maker.message has written with a time and nothing but sensors.
func splitMessage(body []byte) (head, sensors []byte, ok bool) {
	head, rest, found := bytes.Cut(body, []byte(sensorsMember))
	sensors, ended := bytes.CutSuffix(rest, []byte(messageEnd))
	return head, sensors, found && ended && bytes.IndexByte(sensors, '}') < 0 && bytes.Contains(head, []byte(`"timestamp"`))
}

// merge adds the only reading of a row to the last message of the batch, if that has the same device and time, and not
// this sensor. A table with one reading per row then costs the cluster as much as one with a column per sensor.
func (b *batch) merge(it *item) bool {
	last := b.body[b.last:]
	if it.readings != 1 || len(last) > mergedBytesMax {
		return false
	}
	head, sensors, plain := splitMessage(last)
	ownHead, reading, ownPlain := splitMessage(it.body)
	name, _, _ := bytes.Cut(reading, []byte(`":`))
	if !plain || !ownPlain || !bytes.Equal(head, ownHead) || bytes.Contains(sensors, name) {
		return false
	}
	b.body = append(b.body[:len(b.body)-len(messageEnd)], ',')
	b.body = append(b.body, reading...)
	b.body = append(b.body, messageEnd...)
	return true
}
