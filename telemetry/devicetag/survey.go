package devicetag

import (
	"cmp"
	"iter"
	"maps"
	"regexp"
	"slices"
	"sync"

	"github.com/zeebo/xxh3"
)

// These limits keep a survey under 1 MiB.
const (
	surveyTagsMax   = 32
	surveyValuesMax = 1024
)

var identifying = regexp.MustCompile(`(?i:(^|[_.-])(id|name|serial|sn|uuid|mac|imei|vin|eui|device|node|station)$)|[a-z]I[dD]$`)

// Survey counts the distinct values of tags. The zero value is ready for concurrent use.
type Survey struct {
	mu     sync.Mutex
	values map[string]map[uint64]struct{}
}

// Add records the tags of one series. It has the type of series.Rule.Unmatched.
func (s *Survey) Add(tags iter.Seq2[[]byte, []byte]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.values == nil {
		s.values = map[string]map[uint64]struct{}{}
	}
	for name, value := range tags {
		values := s.values[string(name)]
		if values == nil && len(s.values) < surveyTagsMax && isCandidate(string(name)) {
			values = map[uint64]struct{}{}
			s.values[string(name)] = values
		}
		if values != nil && len(values) < surveyValuesMax {
			values[xxh3.Hash(value)] = struct{}{}
		}
	}
}

// isCandidate excludes the labels of histograms and summaries.
func isCandidate(tag string) bool { return validTag(tag) && tag != "le" && tag != "quantile" }

// Best returns the likeliest device tag, or "", and whether it had several values. A varying tag ranks first, then one
// that is named like an identifier, then the one with most values.
func (s *Survey) Best() (tag string, varies bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.values) == 0 {
		return "", false
	}
	rank := func(tag string) int {
		n := len(s.values[tag])
		if n > 1 {
			n += 2 * surveyValuesMax
		}
		if identifying.MatchString(tag) {
			n += surveyValuesMax
		}
		return n
	}
	tag = slices.MaxFunc(slices.Sorted(maps.Keys(s.values)), func(a, b string) int { return cmp.Compare(rank(a), rank(b)) })
	return tag, len(s.values[tag]) > 1
}
