package telemetry

import "strings"

// A Key is the parsed form of the name under which a reading is logged and stored: Reading.Sensor, an entry of
// Batch.Sensors or store.Point.Sensor.
//
// A good number is stored under the name of its sensor. A marked reading, which is a text state or a value that is not
// good, has a suffix:
//
//	sensor [U+001E status] [U+001F text]
//
// The value of a text state is 1, as in an OpenMetrics StateSet. Sensor names contain no control characters, so the keys
// of a sensor sort directly after its name, and code that selects by name sees only good numbers.
type Key struct {
	Sensor string
	Status Status
	IsText bool
	Text   string // may be empty
}

const (
	statusSeparator = "\x1e"
	textSeparator   = "\x1f"
)

// Limits of text states. A text that exceeds one is stored as OtherState.
const (
	StateBytesMax = 128
	StatesMax     = 256 // distinct texts of one sensor of one device, below feature level 22
	OtherState    = "(other)"
)

// AbsentSuffix makes the key that records that a sensor has no value: the bad text "null". From feature level 20, shards store
// only the first one after a good reading.
const AbsentSuffix = statusSeparator + string(StatusBad) + textSeparator + absentText

const absentText = "null"

// EndedSuffix makes the key that records that a sensor has ceased to exist, with its list element or the object around it.
// Only shards create it, from feature level 23.
const EndedSuffix = statusSeparator + string(StatusBad) + textSeparator + endedText

const endedText = "(ended)"

// IsAbsent reports whether the key has AbsentSuffix or EndedSuffix.
func (k Key) IsAbsent() bool { return k.Status == StatusBad && k.Text == absentText || k.IsEnded() }

// IsEnded reports whether the key has EndedSuffix.
func (k Key) IsEnded() bool { return k.Status == StatusBad && k.Text == endedText }

// KeyBytesMax is the length of the longest key.
const KeyBytesMax = NameBytesMax + len(statusSeparator+StatusUncertain+textSeparator) + StateBytesMax

// ParseKey splits a stored name.
func ParseKey(name string) Key {
	var k Key
	name, k.Text, k.IsText = strings.Cut(name, textSeparator)
	sensor, status, _ := strings.Cut(name, statusSeparator)
	k.Sensor, k.Status = sensor, Status(status)
	return k
}

// String returns the stored name.
func (k Key) String() string {
	name := k.Sensor
	if k.Status != StatusGood {
		name += statusSeparator + string(k.Status)
	}
	if k.IsText {
		name += textSeparator + k.Text
	}
	return name
}

// Quality returns the bits of QualityMarked that rows with this key have.
func (k Key) Quality() (q Quality) {
	if k.Status != StatusGood {
		q |= QualityBad
	}
	if k.IsText {
		q |= QualityText
	}
	return q
}

// SensorOf returns the sensor of a stored name.
func SensorOf(name string) string {
	for i := range len(name) {
		if name[i] == statusSeparator[0] || name[i] == textSeparator[0] {
			return name[:i]
		}
	}
	return name
}

// IsMarked reports whether a stored name belongs to a marked reading.
func IsMarked(name string) bool { return len(SensorOf(name)) < len(name) }
