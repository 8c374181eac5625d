package format

import (
	"errors"
	"fmt"
)

// ErrVersion is matched by the errors of this package. It marks what is sound, but of another release.
var ErrVersion = errors.New("unsupported format version")

type versionError string

func (e versionError) Error() string { return string(e) }

func (versionError) Is(target error) bool { return target == ErrVersion }

// Number is the version of a format.
type Number interface {
	~uint8 | ~uint32 | ~uint64 | ~int
}

// Check refuses stored data unless its version is between the oldest and the newest that this program reads.
func Check[N Number](what string, found, oldest, newest N) error {
	if found >= oldest && found <= newest {
		return nil
	}
	reads := fmt.Sprint(newest)
	if oldest < newest {
		reads = fmt.Sprintf("%d to %d", oldest, newest)
	}
	remedy := "a newer release wrote it: start that release, or a later one"
	if found < oldest {
		remedy = "an older release wrote it, and this release cannot upgrade it: start that release"
	}
	return versionError(fmt.Sprintf("%s has format version %d, this program reads %s: %s", what, found, reads, remedy))
}

// CheckMessage refuses what another node has sent in another version than the one spoken here. The text says "sender"
// and "receiver", because it may be shown on either.
func CheckMessage[N Number](what string, found, spoken N) error {
	if found == spoken {
		return nil
	}
	newer, older := "sender", "receiver"
	if found < spoken {
		newer, older = older, newer
	}
	return versionError(fmt.Sprintf("%s has format version %d, its receiver speaks %d: the %s runs the newer release, upgrade the %s", what, found, spoken, newer, older))
}

// Unknown refuses a kind, a request or a part that only a later release can have made.
func Unknown(format string, args ...any) error {
	return versionError(fmt.Sprintf(format, args...) + " is not known to this version: it comes from a newer release, upgrade the node that reads it")
}
