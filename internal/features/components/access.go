package components

import (
	"sync"

	"github.com/sluice-iot/sluice/shard/extension"
)

// Machine is the state machine of a shard that was created with New.
type Machine interface {
	Features() (extension.Features, sync.Locker)
}

// Of returns the current state of a machine, and the lock that its use requires.
func Of(m Machine) (*State, sync.Locker) {
	features, lock := m.Features()
	return features.(*State), lock
}

// With calls a function under the lock of a machine. The function computes, and does not wait.
func With[T any](m Machine, use func(*State) T) T {
	s, lock := Of(m)
	lock.Lock()
	defer lock.Unlock()
	return use(s)
}
