package flagvalue

import (
	"cmp"
	"errors"
	"fmt"
)

// Within is the problem of a flag whose value is out of its range, or nil.
func Within[T cmp.Ordered](flag string, v, lo, hi T) error {
	if v >= lo && v <= hi {
		return nil
	}
	return fmt.Errorf("--%s is %v: use %v to %v", flag, v, lo, hi)
}

// ErrSelection reports that both device ids and --where were given.
var ErrSelection = errors.New(`device ids and --where cannot be combined: use --where 'id in ("a", "b") and ...'`)
