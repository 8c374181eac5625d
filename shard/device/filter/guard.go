package filter

import (
	"math"
)

// Guard rules out conditions by the value of one term. Conditions that compare the same term can share a guard.
type Guard struct {
	term      *Term
	low, high float64 // no condition holds strictly between these,
	bits      int64   // unless one of these bits is set
}

// Required returns the tests without which the condition cannot hold.
func (c *Condition) Required() []*Test { return c.root.required() }

func (c *clause) required() (tests []*Test) {
	if c.test != nil {
		return []*Test{c.test}
	}
	for i := range c.parts {
		if c.all || len(c.parts) == 1 {
			tests = append(tests, c.parts[i].required()...)
		}
	}
	return tests
}

// Guard returns the guard of a test that compares a term with a constant, or nil.
func (t *Test) Guard() *Guard {
	g, limit := &Guard{term: t.Left, low: math.Inf(-1), high: math.Inf(1)}, t.Number
	switch {
	case t.Left == nil:
		g.term = &Term{op: opInput, input: t.Sensor}
	case len(t.Right.Inputs()) > 0:
		return nil
	default:
		limit = t.Right.Value(nil)
	}
	switch {
	case t.Op[0] == '>':
		g.high = limit
	case t.Op[0] == '<':
		g.low = limit
	case g.term.op == opBit && g.term.right.op == opNumber && (t.Op == "=" && limit == 1 || t.Op == "!=" && limit == 0):
		g.term, g.bits = g.term.left, 1<<int(g.term.right.number)
	default:
		return nil
	}
	return g
}

// Inputs returns the positions of the values that Excludes reads.
func (g *Guard) Inputs() []int { return g.term.Inputs() }

// Merge extends the guard to the conditions of another, if both have the same term.
func (g *Guard) Merge(other *Guard) bool {
	if !g.term.equal(other.term) {
		return false
	}
	g.low, g.high = max(g.low, other.low), min(g.high, other.high)
	g.bits |= other.bits
	return true
}

func (t *Term) equal(u *Term) bool {
	if t == nil || u == nil {
		return t == u
	}
	return t.op == u.op && t.number == u.number && (t.op != opInput || t.input == u.input) && t.left.equal(u.left) && t.right.equal(u.right)
}

// Excludes reports whether it is certain that none of the conditions holds.
func (g *Guard) Excludes(values []Latest) bool {
	x := g.term.Value(values)
	return math.IsNaN(x) || g.low < x && x < g.high && (g.bits == 0 || math.Abs(x) < 1<<exactBits && int64(x)&g.bits == 0)
}
