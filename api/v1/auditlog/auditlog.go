package auditlog

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Extent is what a replica has of a log.
type Extent struct {
	Log    string `json:"log" enum:"acts,devices,refusals"`
	First  uint64 `json:"first" doc:"sequence number of the oldest retained record"`
	Before string `json:"before" doc:"hash of the record preceding the oldest retained record"`
	Last   uint64 `json:"last" doc:"sequence number of the newest record; 0 if none was ever written"`
	Hash   string `json:"hash" doc:"hash of the newest record"`
	Wrong  string `json:"wrong,omitempty" doc:"integrity violation found by verification, if any"`
}

// Position is how far somebody has read: the number of the last record in each log.
type Position map[string]uint64

func (p Position) String() string {
	var parts []string
	for _, log := range slices.Sorted(maps.Keys(p)) {
		if n := p[log]; n > 0 {
			parts = append(parts, fmt.Sprintf("%s:%d", log, n))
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
