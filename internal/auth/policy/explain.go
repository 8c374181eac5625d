package policy

import (
	"fmt"
	"strings"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
)

// Explain judges what a subject wants to do with a topic, a filter or a client id.
func (s *Set) Explain(who *Subject, a auth.Action, name string) (x rbac.Explanation) {
	if a == auth.Connect {
		name = who.ID
	}
	v := judge(s.grants(who), a, name)
	now, then := allows(v.now), allows(v.then)
	switch x.Allowed = now || !s.strict; {
	case len(s.rules) == 0:
		x.Reason = "there are no policies: all actions are allowed"
		return x
	case !s.strict:
		x.Reason = "no policy is enforced: all actions are allowed"
	default:
		x.Reason = v.now.decides(a)
	}
	if then != x.Allowed {
		x.DryRun = v.then.decides(a)
	}
	if v.now == nil || v.then == nil { // where a deny decides, another rule would not help
		x.Missing = missing(&who.Client, a, name)
		x.Near = s.near(who, a, name)
	}
	return x
}

// decides says what a rule has to do with an action.
func (r *rule) decides(a auth.Action) string {
	if r == nil {
		return "no rule allows it"
	}
	verb, about := "allows", r.topics
	if r.deny {
		verb = "denies"
	}
	if a == auth.Connect {
		about = r.clients
	}
	return fmt.Sprintf("%s %s %s on %s", r, verb, a, strings.Join(about, ", "))
}

// near tells why rules that could allow something do not.
func (s *Set) near(who *Subject, a auth.Action, name string) (out []string) {
	const most = 10
	any := func(string) (string, error) { return "*", nil }
	for _, r := range s.rules {
		patterns := r.topics
		if a == auth.Connect {
			patterns = r.clients
		}
		if r.deny || r.actions&bits(a) == 0 || len(out) == most {
			continue
		}
		for _, p := range patterns {
			wide, _ := replace(p, any)
			if !match(wide, name, a != auth.Connect) {
				continue
			}
			if why := r.lacks(who, p, a != auth.Connect); why != "" {
				out = append(out, fmt.Sprintf("%s would allow it through %s, but %s", r, p, why))
				break
			}
		}
	}
	return out
}

// lacks says why a pattern of a rule does not count for somebody; "" if it does.
func (r *rule) lacks(who *Subject, pattern string, topics bool) string {
	for i := range r.who {
		c := &r.who[i]
		if c.holds(who, r.deny) {
			continue
		}
		has := strings.Join(who.values(c.name), ",")
		if has == "" {
			has = "nothing"
		}
		return fmt.Sprintf("requires %s %s, and the client has %s", c.name, strings.Join(c.values, ", "), has)
	}
	if filled, err := who.fill(pattern, topics, r.deny); err != nil {
		return err.Error()
	} else if len(filled) > 0 {
		return fmt.Sprintf("that expands to %s", strings.Join(filled[:min(len(filled), 3)], ", "))
	}
	return ""
}

// missing is the rule that would allow something, in a form that serves others, too.
func missing(c *auth.Client, a auth.Action, name string) string {
	about := "topics"
	if a == auth.Connect {
		about = "clients"
		if len(c.Identity) > 2 {
			name = strings.ReplaceAll(name, c.Identity, "${identity}")
		}
	} else if c.Device != "" {
		levels := strings.Split(name, "/")
		for i := range levels {
			if levels[i] == c.Device {
				levels[i] = "${device}"
			}
		}
		name = strings.Join(levels, "/")
	}
	if c.Identity == "" {
		return fmt.Sprintf("{allow: %s, %s: %q} (for all clients, because this client has no identity)", a, about, name)
	}
	return fmt.Sprintf("{allow: %s, %s: %q}", a, about, name)
}
