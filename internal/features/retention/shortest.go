package retention

import (
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/store"
)

// Shortest follows the shortest period of the rules. It is safe for concurrent use.
type Shortest struct{ period atomic.Int64 }

// Use takes the current settings.
func (s *Shortest) Use(texts map[string]string) error {
	rules, err := Parse(texts[Kind])
	if err != nil {
		return err
	}
	var shortest store.Keep
	for _, keep := range rules {
		if keep != store.Forever && (shortest == 0 || keep < shortest) {
			shortest = keep
		}
	}
	s.period.Store(int64(shortest))
	return nil
}

// Get returns 0 if no rule lets readings expire.
func (s *Shortest) Get() time.Duration { return time.Duration(s.period.Load()) }
