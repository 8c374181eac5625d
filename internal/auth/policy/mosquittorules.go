package policy

import (
	"fmt"
	"strconv"
	"strings"
)

// usersBytesMax bounds the list of users in one rule, so that any rule fits into a document.
const usersBytesMax = TextBytesMax / 4

// aclRule is the access of some users to one topic.
type aclRule struct {
	line   int // the first of those that it stands for
	access string
	topic  string
	users  []string
}

// aclRules merges the lines of an ACL file, which often repeats the same topics for thousands of users.
type aclRules struct {
	list  []*aclRule
	index map[[2]string]*aclRule // by access and topic
}

func (a *aclRules) add(l *aclLine, topic string) {
	if a.index == nil {
		a.index = map[[2]string]*aclRule{}
	}
	key := [2]string{l.access, topic}
	r := a.index[key]
	if r == nil {
		r = &aclRule{line: l.number, access: l.access, topic: topic}
		a.index[key] = r
		a.list = append(a.list, r)
	}
	user := l.user
	if l.pattern {
		user = "*"
	}
	r.users = append(r.users, strconv.Quote(user))
}

// texts returns the rule in YAML, in several parts if it has many users.
func (r *aclRule) texts() (out []string) {
	actions := aclActions[r.access]
	if strings.HasPrefix(r.topic, "$") && !strings.HasPrefix(r.topic, "${") && !strings.HasPrefix(r.topic, "$SYS/") {
		actions = strings.Replace(actions, "receive", "subscribe", 1)
	}
	for users := r.users; len(users) > 0; {
		n := 1
		for size := len(users[0]); n < len(users) && size < usersBytesMax; n++ {
			size += len(users[n]) + len(", ")
		}
		out = append(out, fmt.Sprintf("  - {for: {identity: [%s]}, %s, topics: %q} # line %d\n", strings.Join(users[:n], ", "), actions, r.topic, r.line))
		users = users[n:]
	}
	return out
}

// documents distributes the implied and the translated rules over as few documents as the limits allow.
func (a *aclRules) documents(rules []string, opt MosquittoOptions) (out []string, err error) {
	for _, r := range a.list {
		rules = append(rules, r.texts()...)
	}
	header := MosquittoHeader
	if opt.DryRun {
		header += "dry_run: true\n"
	}
	if !opt.OwnTopics {
		header += "own_topics: false\n"
	}
	header += "rules:\n"
	for len(rules) > 0 {
		n := 1
		for size := len(header) + len(rules[0]); n < min(len(rules), rulesMax) && size+len(rules[n]) <= TextBytesMax; n++ {
			size += len(rules[n])
		}
		out = append(out, header+strings.Join(rules[:n], ""))
		rules = rules[n:]
	}
	if len(out) > DocumentsMax {
		return nil, fmt.Errorf("the rules need %d policies, the limit is %d: replace the lines of single users with patterns", len(out), DocumentsMax)
	}
	for _, text := range out {
		if _, err := parse("", text); err != nil {
			return nil, fmt.Errorf("the translated policy is invalid: %w", err)
		}
	}
	return out, nil
}

// MosquittoHeader begins every document of FromMosquitto.
const MosquittoHeader = "# Imported from a Mosquitto ACL file.\n"
