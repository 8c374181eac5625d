// Package chain keeps an import path of release 0e649e7 working.
//
// Deprecated: use [github.com/sluice-iot/sluice/device/audit/chain].
package chain

import (
	"github.com/sluice-iot/sluice/device/audit/chain"
)

type (
	// Check is [chain.Check].
	Check = chain.Check
	// Extent is [chain.Extent].
	Extent = chain.Extent
	// Found is [chain.Found].
	Found = chain.Found
	// Hash is [chain.Hash].
	Hash = chain.Hash
	// Limits is [chain.Limits].
	Limits = chain.Limits
	// Lines is [chain.Lines].
	Lines = chain.Lines
	// Log is [chain.Log].
	Log = chain.Log
	// Record is [chain.Record].
	Record = chain.Record
	// State is [chain.State].
	State = chain.State
)

// Constants of the moved package.
const (
	Acts         = chain.Acts
	BodyBytesMax = chain.BodyBytesMax
	Devices      = chain.Devices
	Home         = chain.Home
	Kind         = chain.Kind
	Level        = chain.Level
	Refusals     = chain.Refusals
)

// Variables of the moved package.
var (
	DefaultLimits = chain.DefaultLimits
)

// LogOf calls [chain.LogOf].
func LogOf(name string) (Log, bool) { return chain.LogOf(name) }

// AskLines calls [chain.AskLines].
func AskLines(l Log, after uint64, since int64, bytesMax int) []byte {
	return chain.AskLines(l, after, since, bytesMax)
}

// ReadLines calls [chain.ReadLines].
func ReadLines(b []byte) (out Lines, err error) { return chain.ReadLines(b) }

// AskVerify calls [chain.AskVerify].
func AskVerify(upTo map[string]uint64) []byte { return chain.AskVerify(upTo) }

// ReadExtents calls [chain.ReadExtents].
func ReadExtents(b []byte) (out []Extent, err error) { return chain.ReadExtents(b) }

// AskLimits calls [chain.AskLimits].
func AskLimits() []byte { return chain.AskLimits() }

// New calls [chain.New].
func New() *State { return chain.New() }

// Append calls [chain.Append].
func Append(source string, floor uint64, list []Record) []byte {
	return chain.Append(source, floor, list)
}

// Limit calls [chain.Limit].
func Limit(l Limits) []byte { return chain.Limit(l) }
