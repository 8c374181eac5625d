package retention

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/store"
)

// ExpiryWarnings names the objects of users in the database that a retention affects. It is empty with the embedded store.
func (b *Service) ExpiryWarnings(ctx context.Context, keep store.Keep) []string {
	if b.Database == nil || keep == store.Forever {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, PreviewTimeout)
	defer cancel()
	warnings, err := b.Database.ExpiryEffects(ctx, time.Duration(keep))
	if err != nil {
		return []string{fmt.Sprintf("the aggregates, views and keys in the database could not be checked: %v", err)}
	}
	return warnings
}

// ShortestKeep returns the shortest retention that a device in some groups has for any sensor.
func ShortestKeep(rules Rules, groups []string) store.Keep {
	keep := rules.Keep(groups, "")
	for selector := range rules {
		keep = min(keep, rules.Keep(groups, selector.Sensor))
	}
	return keep
}

// WithWarnings appends warnings to the description of a risk.
func WithWarnings(risk string, warnings []string) string {
	return strings.Join(append([]string{risk}, warnings...), "; ")
}

// shortestChanged returns the shortest retention that a change of the rules may newly apply to some readings.
func shortestChanged(old, next Rules) store.Keep {
	keep := store.Forever
	for selector := range old {
		if _, kept := next[selector]; !kept { // any of the remaining rules may take its place
			old = nil
		}
	}
	for selector, k := range next {
		if before, existed := old[selector]; !existed || k < before {
			keep = min(keep, k)
		}
	}
	return keep
}
