// Package transfer keeps an import path of release 0e649e7 working.
//
// Deprecated: use [github.com/sluice-iot/sluice/api/transfer].
package transfer

import (
	"io"

	"github.com/sluice-iot/sluice/api/transfer"
)

type (
	// Cluster is [transfer.Cluster].
	Cluster = transfer.Cluster
	// Description is [transfer.Description].
	Description = transfer.Description
	// Entry is [transfer.Entry].
	Entry = transfer.Entry
	// EntryKind is [transfer.EntryKind].
	EntryKind = transfer.EntryKind
	// Finish is [transfer.Finish].
	Finish = transfer.Finish
	// Layout is [transfer.Layout].
	Layout = transfer.Layout
	// Log is [transfer.Log].
	Log = transfer.Log
	// LogRequest is [transfer.LogRequest].
	LogRequest = transfer.LogRequest
	// Mark is [transfer.Mark].
	Mark = transfer.Mark
	// Plan is [transfer.Plan].
	Plan = transfer.Plan
	// Position is [transfer.Position].
	Position = transfer.Position
	// Reader is [transfer.Reader].
	Reader = transfer.Reader
	// Restore is [transfer.Restore].
	Restore = transfer.Restore
	// Seed is [transfer.Seed].
	Seed = transfer.Seed
	// SenderError is [transfer.SenderError].
	SenderError = transfer.SenderError
	// Settings is [transfer.Settings].
	Settings = transfer.Settings
	// Snapshot is [transfer.Snapshot].
	Snapshot = transfer.Snapshot
	// Source is [transfer.Source].
	Source = transfer.Source
	// Staged is [transfer.Staged].
	Staged = transfer.Staged
	// Started is [transfer.Started].
	Started = transfer.Started
	// Target is [transfer.Target].
	Target = transfer.Target
	// Writer is [transfer.Writer].
	Writer = transfer.Writer
)

// Constants of the moved package.
const (
	Command  = transfer.Command
	Counted  = transfer.Counted
	StartMax = transfer.StartMax
	Unseen   = transfer.Unseen
)

// AppendEntry calls [transfer.AppendEntry].
func AppendEntry(b []byte, e Entry) []byte { return transfer.AppendEntry(b, e) }

// CutEntry calls [transfer.CutEntry].
func CutEntry(b []byte) (e Entry, rest []byte, err error) { return transfer.CutEntry(b) }

// NewWriter calls [transfer.NewWriter].
func NewWriter(w io.Writer) *Writer { return transfer.NewWriter(w) }

// NewReader calls [transfer.NewReader].
func NewReader(r io.Reader) *Reader { return transfer.NewReader(r) }
