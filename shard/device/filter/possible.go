package filter

import "slices"

// Possible reports whether the condition can hold, if each test for which possible returns true can do so.
func (c *Condition) Possible(possible func(*Test) bool) bool { return c.root.possible(possible) }

func (c *clause) possible(possible func(*Test) bool) bool {
	if c.test != nil {
		return possible(c.test)
	}
	for i := range c.parts {
		if c.parts[i].possible(possible) != c.all {
			return !c.all
		}
	}
	return c.all
}

// Holds reports whether the test is true for the values of its condition's inputs.
func (t *Test) Holds(values []Latest) bool { return t.holds(values) }

// Inputs returns the distinct positions of the test's inputs in Condition.Inputs.
func (t *Test) Inputs() []int {
	if t.Left == nil {
		return []int{t.Sensor}
	}
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(t.Left.Inputs(), t.Right.Inputs()))))
}
