package telemetry

import (
	"strconv"
	"strings"
)

// fullNamePrefix begins the keys under metadata that carry the full names of shortened sensors. They are not attributes
// of the device.
const fullNamePrefix = "__series__"

// The full names of a message leave most of AttributesMax and AttributeBytesMax to its attributes.
const (
	fullNamesMax     = 32
	fullNameBytesMax = 4 << 10 // of one name, and of those that precede the last
)

// IsFullName reports whether the key of an attribute is one that Builder.FullName writes.
func IsFullName(key string) bool { return strings.HasPrefix(key, fullNamePrefix) }

// HasRoomForFullName reports whether the last message takes another full name.
func (b *Builder) HasRoomForFullName() bool {
	return b.fullNames < fullNamesMax && len(b.attributes) <= fullNameBytesMax
}

// FullName adds the full name of a shortened sensor to the last message, unless it exceeds a limit.
func (b *Builder) FullName(name string) {
	if len(name) <= fullNameBytesMax && b.HasRoomForFullName() {
		b.Attribute(fullNamePrefix+strconv.Itoa(b.fullNames), name)
		b.fullNames++
	}
}
