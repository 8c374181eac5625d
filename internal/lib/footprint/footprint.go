package footprint

import (
	"runtime"
	"sync"

	"github.com/google/btree"
)

// Accountable is a component whose state has owners, a charge and an end.
type Accountable interface {
	// Holdings attributes the component's memory to owners. It holds lock only for short steps.
	Holdings(lock sync.Locker) []Holding
	// UnchargedBytes is the memory that the component does not pass to device.Budget.Charge itself. The shard charges it to
	// the node's meter. The caller holds the lock, several times a second.
	UnchargedBytes() int
	// Ending tells operators when the entries end, as in "after 7 days".
	Ending() string
}

// ByDevice returns an empty holding whose owners are devices.
func ByDevice() Holding { return Holding{OwnerType: "device"} }

// step is the number of entries that are examined without releasing the lock.
const step = 1024

// Walk visits a tree as it is at the call. It holds lock only to clone the tree, so the items must be immutable.
func Walk[T any](lock sync.Locker, tree func() *btree.BTreeG[T], visit func(T)) {
	lock.Lock()
	clone := tree().Clone()
	lock.Unlock()
	clone.Ascend(func(item T) bool {
		visit(item)
		return true
	})
}

// Count calls visit for the numbers below length, with lock held. It releases the lock now and then.
func Count(lock sync.Locker, length func() uint32, visit func(uint32)) {
	lock.Lock()
	defer lock.Unlock()
	for i := uint32(0); i < length(); i++ {
		visit(i)
		if i%step == step-1 {
			lock.Unlock()
			runtime.Gosched()
			lock.Lock()
		}
	}
}

// Shard returns the holding of a component whose small state belongs to the shard as a whole.
func Shard(lock sync.Locker, bytes func() int) []Holding {
	lock.Lock()
	defer lock.Unlock()
	return []Holding{{Bytes: int64(bytes())}}
}

// WithDevice is the Ending of state that only the removal of its device ends.
const WithDevice = "with the device"
