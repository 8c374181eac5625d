package attributes

import (
	"strings"

	"github.com/cespare/xxhash/v2"
)

// interned lets devices share the memory of a short value: a fleet has few versions, models and strengths of signal. A copy
// for each device would be a third of the objects that the garbage collector looks at, and a wait for memory whenever it is read.
// A value stays here until another one needs its place.
//
// A hash selects a set of four values. With single places, two frequent values would keep displacing each other.
type interned [128][4]string

const internBytesMax = 64

// of returns a string that is equal to value and does not share its memory.
func (t *interned) of(value string) string {
	if len(value) > internBytesMax {
		return strings.Clone(value)
	}
	set := &t[xxhash.Sum64String(value)%uint64(len(t))]
	for _, kept := range set {
		if kept == value {
			return kept
		}
	}
	copy(set[1:], set[:])
	set[0] = strings.Clone(value)
	return set[0]
}
