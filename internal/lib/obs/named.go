package obs

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
)

const (
	// namedMax bounds the subjects that one line names: all shards of a node as ranges, or
	// as many clients as a person reads.
	namedMax = 50
	// knownMax bounds those that are remembered: the shards of a node, and some more.
	knownMax = 1024
)

// named are the shards, clients or whatever lines that are summed up were about.
type named struct {
	known map[string]bool
	more  int // lines about others, when known is full
}

// note remembers what a line was about, and reports whether that is new.
func note(all map[string]*named, about [2]string) bool {
	n := all[about[0]]
	if n == nil {
		n = &named{known: map[string]bool{}}
		all[about[0]] = n
	}
	if n.known[about[1]] {
		return false
	}
	if len(n.known) >= knownMax {
		n.more++
		return false
	}
	n.known[about[1]] = true
	return true
}

// summed are attributes that name everything that lines were about: shards=0-63 in place of shard=7.
func summed(attrs []slog.Attr, about map[string]*named) []slog.Attr {
	out := make([]slog.Attr, 0, len(attrs)+1)
	for _, a := range attrs {
		if n := about[a.Key]; n != nil && len(n.known) > 1 {
			a = slog.String(a.Key+"s", n.String())
		}
		out = append(out, a)
	}
	return out
}

// String lists them, numbers as ranges.
func (n *named) String() string {
	var numbers []int
	var words []string
	for name := range n.known {
		if i, err := strconv.Atoi(name); err == nil {
			numbers = append(numbers, i)
		} else {
			words = append(words, name)
		}
	}
	slices.Sort(numbers)
	slices.SortFunc(words, cmp.Compare)
	parts := append(ranges(numbers), words...)
	more := n.more
	if len(parts) > namedMax {
		more += len(parts) - namedMax
		parts = parts[:namedMax]
	}
	text := strings.Join(parts, ",")
	if more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// ranges writes sorted numbers as 0-5, 7.
func ranges(numbers []int) (out []string) {
	for i := 0; i < len(numbers); {
		j := i
		for j+1 < len(numbers) && numbers[j+1] == numbers[j]+1 {
			j++
		}
		if j == i {
			out = append(out, strconv.Itoa(numbers[i]))
		} else {
			out = append(out, fmt.Sprintf("%d-%d", numbers[i], numbers[j]))
		}
		i = j + 1
	}
	return out
}
