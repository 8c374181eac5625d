package sensor

import (
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// declarationBytes is the estimated memory of a compiled declaration.
const declarationBytes = 512

// Holdings implements footprint.Accountable.
func (s *State) Holdings(lock sync.Locker) []footprint.Holding {
	h := footprint.Holding{OwnerType: "setting"}
	lock.Lock()
	defer lock.Unlock()
	for name, text := range s.texts {
		h.Add(name, declarationBytes+len(text))
	}
	return []footprint.Holding{h}
}

// UnchargedBytes implements footprint.Accountable.
func (s *State) UnchargedBytes() int { return len(s.texts) * declarationBytes }

// Ending implements footprint.Accountable.
func (*State) Ending() string { return "with the setting" }
