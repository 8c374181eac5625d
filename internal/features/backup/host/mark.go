package host

import (
	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/shard/machine"
)

// markEntriesMax bounds the search for an entry with a timestamp. An idle shard adds two entries without one per election.
const markEntriesMax = 32

// markAt identifies the history of a shard up to an entry. Its checksum reaches back to the latest entry that has the time of a
// clock in it: those after it, such as elections and flushes, can be equal in two histories.
func markAt(o shard.Original, index uint64) *transfer.Mark {
	mark, sum := &transfer.Mark{}, xxhash.New()
	for _, t := range o.Machine.History() {
		if t.First <= index {
			mark.Timeline = t.ID.String()
		}
	}
	for timed := false; !timed && index > 0 && mark.Entries < markEntriesMax; index-- {
		var l raft.Log
		if o.Log.GetLog(index, &l) != nil { // truncated; Entries says how far the checksum reaches
			break
		}
		_, _ = sum.Write(transfer.AppendEntry(nil, entryOf(&l))) // never fails
		mark.Entries, mark.Sum = mark.Entries+1, sum.Sum64()
		kind := machine.Kind(l.Data)
		timed = l.Type == raft.LogCommand && kind != machine.EntryFlush && kind != machine.EntryFlushed && kind != machine.EntryFeature
	}
	return mark
}
