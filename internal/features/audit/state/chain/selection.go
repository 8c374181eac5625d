package chain

import (
	"fmt"
	"strings"
	"time"
)

// Position is how far somebody has read: the number of the last record in each log.
type Position map[string]uint64

func (p Position) String() string {
	var parts []string
	for l := Acts; l <= Refusals; l++ {
		if n := p[l.String()]; n > 0 {
			parts = append(parts, fmt.Sprintf("%s:%d", l, n))
		}
	}
	return strings.Join(parts, ",")
}

// Selection says which records are read. The zero value is all.
type Selection struct {
	After       Position
	Log         string    // acts, devices or refusals
	Who, Action string    // to the letter
	From, To    time.Time // when the act began; From counts, To does not
}
