package listing

import (
	"errors"
	"iter"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

func numbers(n int, err error) iter.Seq2[int, error] {
	return func(yield func(int, error) bool) {
		for i := range n {
			if !yield(i+1, nil) {
				return
			}
		}
		if err != nil {
			yield(0, err)
		}
	}
}

func TestListsEndAtTheirLimit(t *testing.T) {
	broken := errors.New("broken")
	for _, c := range []struct {
		asJSON bool
		limit  int
		err    error
		want   string
	}{
		{false, 0, nil, "N\nx\nxx\nxxx\n"},
		{false, 2, broken, "N\nx\nxx\n"}, // what is behind the limit does not matter
		{true, 0, nil, "1\n2\n3\n"},
		{true, 1, nil, "1\n"},
		{true, 3, broken, "1\n2\n3\n"},
	} {
		var b strings.Builder
		err := PrintTable(output.NewTable(&b, "N"), c.asJSON, c.limit, numbers(3, c.err), func(n *int) []string { return []string{strings.Repeat("x", *n)} })
		if wantErr := c.limit == 3; b.String() != c.want || errors.Is(err, broken) != wantErr {
			t.Errorf("%+v: %q, err %v", c, b.String(), err)
		}
	}
}
