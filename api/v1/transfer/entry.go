package transfer

import (
	"errors"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// EntryKind says what a state machine does with an entry.
type EntryKind byte

// The kinds; the numbers are in backups.
const (
	Unseen  EntryKind = 0 // raft keeps it to itself
	Counted EntryKind = 1 // the machine takes its index
	Command EntryKind = 2 // the machine applies it
)

// Entry is one entry of a shard's log.
type Entry struct {
	Index, Term uint64
	Kind        EntryKind
	Data        []byte // of a Command
}

// AppendEntry appends an entry to others.
func AppendEntry(b []byte, e Entry) []byte {
	b = wire.AppendUint(wire.AppendUint(b, e.Index), e.Term)
	return wire.AppendString(append(b, byte(e.Kind)), e.Data)
}

// CutEntry reads the first entry of b, which its data is a part of.
func CutEntry(b []byte) (e Entry, rest []byte, err error) {
	r := wire.NewReader(b)
	e = Entry{Index: r.Uint(), Term: r.Uint(), Kind: EntryKind(r.Byte()), Data: r.Blob()}
	if r.Err() == nil && e.Kind > Command {
		return e, nil, errors.New("entry kind is not supported by this version")
	}
	return e, r.Rest(), r.Err()
}
