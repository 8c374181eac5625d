package series

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/telemetry"
)

// KeptBytesMin is the number of bytes that a shortened name shares at least with the full one.
const KeptBytesMin = telemetry.NameBytesMax - hashDigits - utf8.UTFMax

// Describe is Sensor for a number that is added to the last message of b. If the name is shortened, it also adds the full
// name, unless the name of an earlier field implies it.
func (n *Namer) Describe(b *telemetry.Builder, field []byte) string {
	sensor := n.Sensor(field)
	if len(n.full) > 0 && (!n.described || !strings.Contains(sensor, "{")) {
		b.FullName(string(n.full))
		n.described = field != nil // without fields, each sample has a message of its own
	}
	return sensor
}

// Hash returns the hash that ends the shortened form of a name.
func Hash(full string) uint64 { return xxh3.HashString(full) }

// ShortenedHash returns the Hash of the full name, if a Namer has shortened a sensor's name.
func ShortenedHash(sensor string) (hash uint64, ok bool) {
	kept := len(sensor) - hashDigits - len("~")
	if kept < KeptBytesMin || sensor[kept] != '~' {
		return 0, false
	}
	hash, err := strconv.ParseUint(sensor[kept+1:], 16, 64)
	return hash, err == nil
}

// WithLabelsOf returns the name with the metric of one sensor and the labels of another.
func WithLabelsOf(sensor, other string) string {
	metric, _, _ := strings.Cut(sensor, "{")
	_, labels, _ := strings.Cut(other, "{")
	return metric + "{" + labels
}

// ParseShortened splits a sensor name that a Namer has cut within its labels. It returns the labels that are complete.
func ParseShortened(sensor string) (metric string, labels []Label, ok bool) {
	if _, ok := ShortenedHash(sensor); !ok {
		return "", nil, false
	}
	metric, _, ok = strings.Cut(sensor, "{")
	if comma := strings.LastIndexByte(sensor, ','); comma > len(metric) {
		_, labels = Parse(sensor[:comma] + "}")
	}
	return metric, labels, ok && metric != ""
}
