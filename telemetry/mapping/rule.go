package mapping

import (
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// rule says what becomes of the messages on some topics. docs/guides/mapping.md describes the keys.
type rule struct {
	file  string // the mapping that it belongs to
	line  int    // where it begins there
	topic pattern

	ignore bool
	kind   string
	decode func([]byte) ([]byte, error) // converts a binary payload to JSON; nil for other kinds

	device     []text
	sensor     text
	time       []path
	zone       *time.Location
	each       []step
	all        []path // nil: nothing but values
	leaveOut   [][]string
	values     []value
	attributes []attribute

	allAttributes []path
	history       bool   // list elements under all may have their own times
	encoded       []path // the raw form of all
	skip          []skipCondition
	seriesBy      []qualifier
	listBy        []string // the fields that name list elements
	nameBy        []string // the fields that replace the number in the key of an object

	quality []path
	codes   qualityCodes // nil: not specified
	noValue literals
	// sawOPCDA is set once a list has had the good quality of OPC Classic.
	sawOPCDA atomic.Bool

	templated     []path // the fields that its templates use
	hasUplinkKeys bool   // it has the key history, encoded or largest
}

// step is one step of the path to the objects that become messages: a key, or any key.
type step struct {
	key string
	any bool
	as  int // index in context.parts of the name that the key gets; -1: none
}

// value is a reading that the rule names.
type value struct {
	name    text
	from    []path
	largest bool   // from has wildcards
	zeroIf  []path // if one has a number, largest takes a missing field for 0
	unit    string
	words   map[string]telemetry.Value // by the text in lower case; nil: none
	scale   *linear

	quality []path
	noValue literals
}

// linear is scale and offset: number * by + plus.
type linear struct{ by, plus float64 }

type attribute struct {
	name text
	from []text
}
