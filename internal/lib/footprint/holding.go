package footprint

import (
	"cmp"
	"slices"
)

// The kinds of state that have a quota.
const (
	KindJobs            = "jobs"
	KindOfflineSessions = "offline sessions"
	KindRetained        = "retained messages"
)

// ownersKept is the number of owners that a Holding remembers. An owner that is spread over shards is added up from these.
const ownersKept = 16

// Owner is a device, client, job or other owner of memory.
type Owner struct {
	Name  string
	Bytes int64
}

// Holding is the estimated memory of one kind of state.
type Holding struct {
	Kind      string // "" is the name of the component
	OwnerType string // such as device or job; "" if the state belongs to the shard
	Ending    string // "" is that of the component
	Entries   int64
	Bytes     int64

	largest []Owner // descending
	current Owner   // not yet in largest
}

// Add counts one entry. The entries of an owner must be added one after the other.
func (h *Holding) Add(owner string, bytes int) { h.AddMany(owner, 1, bytes) }

// AddMany is Add for several entries.
func (h *Holding) AddMany(owner string, entries, bytes int) {
	h.Entries += int64(entries)
	h.Bytes += int64(bytes)
	if owner != h.current.Name {
		h.rank()
		h.current.Name = owner
	}
	h.current.Bytes += int64(bytes)
}

func bySize(a, b Owner) int {
	return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Name, b.Name))
}

// rank moves the current owner into the list of the largest.
func (h *Holding) rank() {
	owner := h.current
	h.current = Owner{}
	if owner.Bytes == 0 || len(h.largest) >= ownersKept && bySize(owner, h.largest[len(h.largest)-1]) > 0 {
		return
	}
	at, _ := slices.BinarySearchFunc(h.largest, owner, bySize)
	h.largest = slices.Insert(h.largest, at, owner)
	h.largest = h.largest[:min(len(h.largest), ownersKept)]
}

// Largest returns the largest owner, or the zero value.
func (h *Holding) Largest() Owner {
	h.rank()
	if len(h.largest) == 0 {
		return Owner{}
	}
	return h.largest[0]
}

// Merge adds the same kind of another shard.
func (h *Holding) Merge(other *Holding) {
	other.rank()
	h.Entries += other.Entries
	h.Bytes += other.Bytes
	for _, owner := range other.largest {
		if i := slices.IndexFunc(h.largest, func(o Owner) bool { return o.Name == owner.Name }); i >= 0 {
			h.largest[i].Bytes += owner.Bytes
		} else {
			h.largest = append(h.largest, owner)
		}
	}
	slices.SortFunc(h.largest, bySize)
	h.largest = h.largest[:min(len(h.largest), 4*ownersKept)]
}
