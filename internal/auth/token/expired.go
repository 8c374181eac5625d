package token

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// missed reports whether the end of a token deserves an alarm, because it is long-lived and still in use.
func (t *Token) missed(now time.Time) bool {
	return t.Used >= day(now.Add(-usedLately)) && t.Expires.Sub(t.Created) >= lifeLong
}

// Expendable lists the tokens that expired by a time and raise no alarm at now. The one that expired first comes first.
func Expendable(texts map[string]string, by, now time.Time) []string {
	expiries := map[string]time.Time{}
	for name, text := range texts {
		if t, err := Parse(text); err == nil && !t.Expires.After(by) && !t.missed(now) {
			expiries[name] = t.Expires
		}
	}
	return slices.SortedFunc(maps.Keys(expiries), func(a, b string) int {
		return cmp.Or(expiries[a].Compare(expiries[b]), cmp.Compare(a, b))
	})
}
