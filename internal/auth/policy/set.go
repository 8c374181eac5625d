package policy

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/telemetry"
)

// Set is all documents of the cluster, compiled. It does not change.
type Set struct {
	rules  []*rule    // those that deny first
	index  *ruleIndex // nil if the rules are few
	strict bool       // something is refused: a document is in force
	fleet  bool       // some rule looks at attributes

	needsFleet bool // one of those rules is enforced
	stores     bool // some rule has the action store
}

// own is what every client has, and all that it has without a rule. No rule denies.
var own = []*rule{
	{document: "built-in rule", actions: words["connect"], who: []condition{{name: "identity", values: []string{"*"}}}, clients: []string{"${identity}"}},
	{document: "built-in rule", actions: words["publish"] | words["retain"] | words["subscribe"], topics: []string{"devices/${device}/#"}},
	{document: "built-in rule", actions: words["publish"] | words["retain"] | words["subscribe"], topics: []string{"$aws/things/${device}/#"}},
	{document: "built-in rule", actions: words["publish"] | words["subscribe"], topics: []string{"$aws/commands/things/${device}/#", "$aws/commands/clients/${device}/#"}},
	// Whose telemetry it is there, is judged besides.
	{document: "built-in rule", actions: words["publish"], who: []condition{{name: "device", values: []string{"*"}}}, topics: []string{"$aws/rules/#"}},
	// To renew its certificate. Answers go to nobody but who has asked.
	{document: "built-in rule", actions: words["publish"] | words["subscribe"], who: []condition{{name: "device", values: []string{"*"}}}, topics: []string{"$aws/certificates/create-from-csr/#"}},
}

// anyID is what a client also has while there is no document. The login keeps it from the ids of other devices.
var anyID = &rule{document: "built-in rule", actions: words["connect"], who: []condition{{name: "identity", values: []string{"*"}}}, clients: []string{"*"}}

// Without is what clients may do while no document is enforced.
type Without int

// What that can be.
const (
	Free  Without = iota // everything
	Tried                // the same, and what Own would refuse is noted
	Own                  // what is their own
)

func (w Without) set() *Set {
	if w == Free {
		return &Set{}
	}
	return &Set{rules: append(slices.Clip(own), anyID), strict: w == Own}
}

// Compile makes a set of documents by their names. What is wrong with some does not keep the others out.
func Compile(texts map[string]string) (*Set, error) { return Free.compile(texts) }

// compile keeps the decisions of w while all documents are dry runs.
func (w Without) compile(texts map[string]string) (*Set, error) {
	if len(texts) == 0 {
		return w.set(), nil
	}
	s, errs := &Set{}, []error(nil)
	var auto []*rule
	var documents []document
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		d, err := parse(name, texts[name])
		s.strict = s.strict || !d.dry // also if it cannot be read: it may be the one that closes the cluster
		if err != nil {
			errs = append(errs, fmt.Errorf("policy %s: %w", name, err))
			continue
		}
		documents = append(documents, d)
		s.rules = append(s.rules, d.rules...)
		if d.auto {
			s.strict = s.strict || w == Own
			auto = append(auto, d.rules...)
		}
	}
	for _, r := range auto {
		r.dry = !s.strict
	}
	s.rules = append(s.rules, builtIn(documents, s.strict)...)
	if !s.strict && w == Own {
		interim := *anyID
		interim.interim = true
		s.rules = append(s.rules, &interim)
		s.strict = true
	}
	return s.ordered(), errors.Join(errs...)
}

// ordered puts the rules that deny first, and looks what they are about.
func (s *Set) ordered() *Set {
	slices.SortStableFunc(s.rules, func(a, b *rule) int {
		if a.deny == b.deny {
			return 0
		}
		if a.deny {
			return -1
		}
		return 1
	})
	for _, r := range s.rules {
		s.stores = s.stores || r.stores()
		s.fleet = s.fleet || r.looksAtFleet()
		s.needsFleet = s.needsFleet || !r.dry && r.looksAtFleet()
	}
	const indexedRulesMin = 32
	if len(s.rules) >= indexedRulesMin {
		s.index = newRuleIndex(s.rules)
	}
	return s
}

// alone is the name of documents that hold for one connection.
const alone = "login policies"

// compileAlone makes a set of documents that are all that a connection may do.
func compileAlone(texts []string) (*Set, error) {
	s := &Set{strict: true}
	for _, text := range texts {
		d, err := parse(alone, text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", alone, err)
		}
		s.rules = append(s.rules, d.rules...)
	}
	return s.ordered(), nil
}

// beside is what a client has with policies of its own: those, and what the cluster denies. nil are none.
func (s *Set) beside(own *Set) *Set {
	if own == nil {
		return s
	}
	out := &Set{strict: true, rules: slices.Clone(own.rules)}
	for _, r := range s.rules {
		if r.deny {
			out.rules = append(out.rules, r)
		}
	}
	return out.ordered()
}

// Check says what is wrong with the document of a name.
func Check(texts map[string]string, name string) error {
	_, err := parse(name, texts[name])
	return err
}

func (r *rule) looksAtFleet() bool {
	return slices.ContainsFunc(r.who, func(c condition) bool { return strings.HasPrefix(c.name, fleet) }) ||
		slices.ContainsFunc(slices.Concat(r.topics, r.clients), func(p string) bool { return strings.Contains(p, "${"+fleet) })
}

// Subject is a client with what its shard knows of it.
type Subject struct {
	auth.Client
	Fleet   map[string]string // attributes that operators have set, by name with fleet.
	Unknown bool              // its shard has not told them
}

// values are those of a variable.
func (s *Subject) values(name string) []string {
	text := ""
	switch name {
	case "identity":
		text = s.Identity
	case "device":
		text = s.Device
	case "client":
		text = s.ID
	case "address":
		if s.Address.IsValid() {
			text = s.Address.String()
		}
	default:
		return slices.Collect(telemetry.Items(s.Fleet[name]))
	}
	if text == "" {
		return nil
	}
	return []string{text}
}

// holds reports whether a subject is whom a condition wants. Of what is not known, the worst is taken.
func (c *condition) holds(s *Subject, deny bool) bool {
	if s.Unknown && strings.HasPrefix(c.name, fleet) {
		return deny
	}
	if c.name == "address" {
		return slices.ContainsFunc(c.networks, func(n netip.Prefix) bool { return n.Contains(s.Address) })
	}
	return slices.ContainsFunc(s.values(c.name), func(value string) bool {
		if c.literal != nil {
			return c.literal[value]
		}
		return slices.ContainsFunc(c.values, func(want string) bool { return match(want, value, false) })
	})
}

// fills are the most patterns that one with lists becomes.
const fillsMax = 1000

// fill puts the values of a subject into a pattern: as many patterns come out as there are combinations. A value that
// could stand for more than itself, or for another level, is none for an allow, and any text for a deny.
func (s *Subject) fill(pattern string, topics, deny bool) (out []string, missing error) {
	before, after, found := strings.Cut(pattern, "${")
	if !found {
		return []string{pattern}, nil
	}
	name, rest, _ := strings.Cut(after, "}")
	values := s.values(name)
	if len(values) == 0 {
		if !(deny && s.Unknown && strings.HasPrefix(name, fleet)) {
			return nil, fmt.Errorf("${%s} has no value", name)
		}
		values = []string{"*"}
	}
	unsafe := "*?"
	if topics {
		unsafe = "*?+#/"
	}
	tails, missing := s.fill(rest, topics, deny)
	for _, v := range values {
		if strings.ContainsAny(v, unsafe) {
			if !deny {
				missing = fmt.Errorf("${%s} is %q, which contains one of %s and could match other topics", name, v, unsafe)
				continue
			}
			v = "*"
		}
		for _, tail := range tails {
			if len(out) == fillsMax {
				return out, fmt.Errorf("${%s} expands to more than %d topics", name, fillsMax)
			}
			out = append(out, before+v+tail)
		}
	}
	return out, missing
}

// grant is a rule about one pattern, for one client.
type grant struct {
	pattern string
	rule    *rule
	topics  bool // else it is about client ids
}

// grants are all that a set has for a subject, those that deny first.
func (s *Set) grants(who *Subject) (out []grant) {
	for _, r := range s.rulesFor(who.Identity) {
		if slices.ContainsFunc(r.who, func(c condition) bool { return !c.holds(who, r.deny) }) {
			continue
		}
		for _, patterns := range [...]struct {
			list   []string
			topics bool
		}{{r.clients, false}, {r.topics, true}} {
			for _, p := range patterns.list {
				filled, _ := who.fill(p, patterns.topics, r.deny)
				for _, f := range filled {
					out = append(out, grant{f, r, patterns.topics})
				}
			}
		}
	}
	return out
}

// verdict is what decides: nil is no rule, which is a no.
type verdict struct {
	now  *rule // of the documents in force
	then *rule // if those that run dry were, too
}

func allows(r *rule) bool { return r != nil && !r.deny }

// judge finds the rules that decide.
func judge(grants []grant, a auth.Action, name string) (v verdict) {
	bit := bits(a)
	for i := range grants {
		g := &grants[i]
		if g.rule.actions&bit == 0 || g.topics == (a == auth.Connect) || !match(g.pattern, name, g.topics) {
			continue
		}
		if v.then == nil && !g.rule.interim {
			v.then = g.rule
		}
		if !g.rule.dry {
			v.now = g.rule
			return v
		}
	}
	return v
}
