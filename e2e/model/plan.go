package model

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
)

// Plan describes one run.
type Plan struct {
	Seed     uint64 // of the load, and of the steps that are drawn
	Postgres bool   // false is the embedded store
	Previous bool   // the cluster starts with the previous release
	Nodes    int    // 1 or 3
	Shards   int
	Steps    []Step
	Draw     int // number of steps to draw after Steps

	Connectors bool // a source and a sink run throughout
	Table      bool // a wide table is written throughout
	Tier       bool // readings move to a bucket
	Window     bool // a database gets its rows through a batch window
}

// Step is an action with its argument.
type Step struct {
	Action string
	Arg    int
}

func (s Step) String() string {
	if s.Arg == 0 {
		return s.Action
	}
	return fmt.Sprintf("%s:%d", s.Action, s.Arg)
}

// drawnSteps is long enough for chains such as backup, resize, database copy, backup, restore.
const drawnSteps = 14

// Draw returns the plan of a seed. Its steps are drawn during the run, because each depends on the situation after the last.
func Draw(seed uint64) Plan {
	rng := rand.New(rand.NewPCG(seed, 0))
	p := Plan{
		Seed: seed, Postgres: rng.IntN(3) > 0, Previous: rng.IntN(6) == 0,
		Nodes: 1 + 2*rng.IntN(2), Shards: 1 + rng.IntN(shardsMax), Draw: drawnSteps,
	}
	p.Connectors = rng.IntN(3) == 0
	p.Tier = rng.IntN(4) == 0
	p.Window = rng.IntN(2) == 0 && p.Postgres
	p.Table = rng.IntN(3) == 0 && !p.Previous
	return p
}

// String returns the text that ParsePlan reads.
func (p Plan) String() string {
	words := []string{"parquet"}
	if p.Postgres {
		words[0] = "postgres"
	}
	if p.Previous {
		words = append(words, "previous")
	}
	if p.Tier {
		words = append(words, "tier")
	}
	if p.Window {
		words = append(words, "window")
	}
	if p.Table {
		words = append(words, "table")
	}
	if p.Connectors {
		words = append(words, "connectors")
	}
	words = append(words, fmt.Sprintf("seed=%d nodes=%d shards=%d", p.Seed, p.Nodes, p.Shards))
	for _, s := range p.Steps {
		words = append(words, s.String())
	}
	if p.Draw > 0 {
		words = append(words, fmt.Sprintf("draw=%d", p.Draw))
	}
	return strings.Join(words, " ")
}

// ParsePlan reads a plan such as "postgres nodes=3 shards=2 backup resize:4 restore".
func ParsePlan(text string) (Plan, error) {
	p := Plan{Nodes: 1, Shards: 1}
	for word := range strings.FieldsSeq(text) {
		name, number, hasNumber := strings.Cut(strings.Replace(word, "=", ":", 1), ":")
		n, err := strconv.Atoi(number)
		if hasNumber && (err != nil || n < 0) {
			return p, fmt.Errorf("invalid number in %q", word)
		}
		switch name {
		case "parquet", "postgres":
			p.Postgres = name == "postgres"
		case "previous":
			p.Previous = true
		case "connectors":
			p.Connectors = true
		case "table":
			p.Table = true
		case "window":
			p.Window = true
		case "tier":
			p.Tier = true
		case "seed":
			p.Seed = uint64(n)
		case "nodes":
			p.Nodes = n
		case "shards":
			p.Shards = n
		case "draw":
			p.Draw = n
		default:
			if actionNamed(name) == nil {
				return p, fmt.Errorf("unknown action %q", name)
			}
			p.Steps = append(p.Steps, Step{name, n})
		}
	}
	return p, nil
}

// drawer draws the steps of one run. It disables a random part of the actions, so that the others meet more often (swarm
// testing: Groce et al., ISSTA 2012).
type drawer struct {
	rng, checks, extras *rand.Rand
	disabled            map[string]bool
	last                string // is not drawn again at once
}

func newDrawer(seed uint64) *drawer {
	d := &drawer{rng: rand.New(rand.NewPCG(seed, 1)), checks: rand.New(rand.NewPCG(seed, 2)), disabled: map[string]bool{}}
	d.extras = rand.New(rand.NewPCG(seed, 3))
	for _, a := range actions {
		d.disabled[a.name] = a.class != always && a.class != extra && d.rng.IntN(3) == 0
	}
	return d
}

// next returns the next step. A return to a checkpoint can erase the evidence of a fault in the one before, so most of those
// get a check first.
func (d *drawer) next(r *run) []Step {
	for _, a := range actions {
		if args := a.args(r); a.class == extra && len(args) > 0 && (a.name == "age" && len(r.plan.Steps) == 0 || d.extras.IntN(drawnSteps) == 0) {
			return []Step{{a.name, args[d.extras.IntN(len(args))]}}
		}
	}
	var urn []*action
	for i := range actions {
		if a := &actions[i]; !d.disabled[a.name] && a.name != d.last && len(a.args(r)) > 0 {
			for range a.weight {
				urn = append(urn, a)
			}
		}
	}
	a := urn[d.rng.IntN(len(urn))]
	d.last = a.name
	args := a.args(r)
	step := Step{a.name, args[d.rng.IntN(len(args))]}
	if a.class == rewinds && r.unchecked && !r.databaseDown && d.checks.IntN(4) > 0 {
		return []Step{{Action: "check"}, step}
	}
	return []Step{step}
}
