package session

import (
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// LevelKey is a hash of the name and position of a topic level. Nodes exchange these keys, so the function must not change.
type LevelKey uint32

// indexedLevelsMax bounds the memory that one topic takes in the index. Deeper levels do not narrow a search.
const indexedLevelsMax = 12

// AppendLevelKeys appends the keys of the levels of a topic or filter, except for wildcards.
func AppendLevelKeys(keys []LevelKey, filter string) []LevelKey {
	position := 0
	for level := range strings.SplitSeq(filter, "/") {
		if position == indexedLevelsMax {
			break
		}
		if level != "+" && level != "#" {
			keys = append(keys, LevelKey(xxhash.Sum64String(level))+LevelKey(position))
		}
		position++
	}
	return keys
}

// levelIndex counts the retained topics that have each level. It is derived from the topics and is not stored.
type levelIndex map[LevelKey]int32

func (x levelIndex) count(topic string, change int32) {
	for _, key := range AppendLevelKeys(make([]LevelKey, 0, indexedLevelsMax), topic) {
		x[key] += change
		if x[key] == 0 {
			delete(x, key)
		}
	}
}

// MayRetain reports whether a retained message may match the filter with these keys. False is certain.
func (st *State) MayRetain(keys []LevelKey) bool {
	for _, key := range slices.Backward(keys) { // later levels are rarer
		if st.retained.levels[key] == 0 {
			return false
		}
	}
	return st.retained.len() > 0
}
