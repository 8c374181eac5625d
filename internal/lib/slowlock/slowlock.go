// Package slowlock has locks whose holders wait for the network or for a timer. Under testing/synctest, time stops while a
// goroutine waits for a sync.Mutex, so such a holder would never continue.
package slowlock

import "sync"

// Mutex is a lock. The zero value is unlocked.
type Mutex struct {
	init sync.Once
	held chan struct{}
}

// Lock waits until the lock is free, and takes it.
func (m *Mutex) Lock() {
	m.init.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock frees the lock, which must be held.
func (m *Mutex) Unlock() { <-m.held }

// OnceValues is sync.OnceValues for a slow function.
func OnceValues[A, B any](f func() (A, B)) func() (A, B) {
	var mu Mutex
	once := sync.OnceValues(f)
	return func() (A, B) {
		mu.Lock()
		defer mu.Unlock()
		return once()
	}
}
