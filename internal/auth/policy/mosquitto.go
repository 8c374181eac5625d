package policy

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/telemetry"
)

// MosquittoOptions adjust the translation of an ACL file.
type MosquittoOptions struct {
	DryRun    bool // the documents are dry runs
	OwnTopics bool // logins keep devices/ID/#, which the file does not grant
}

// MosquittoPolicy is a translated ACL file. It never allows a topic that the file does not.
type MosquittoPolicy struct {
	// Documents has more than one element if the rules exceed the limits of a document. They must be stored together.
	Documents []string
	// Narrowed names the lines that allow less, or deny more, than on Mosquitto.
	Narrowed []string
}

// aclActions are the actions for Mosquitto's types of access. Mosquitto checks deliveries instead of subscriptions.
var aclActions = map[string]string{
	"read":      "allow: receive",
	"write":     "allow: [publish, retain, store]",
	"readwrite": "allow: [publish, retain, store, receive]",
	"deny":      "deny: [publish, retain, receive]",
}

// aclLine is a topic or pattern line.
type aclLine struct {
	number  int
	user    string // "" for a pattern, and for anonymous clients
	pattern bool
	access  string
	topic   string
}

func (l *aclLine) denies() bool { return l.access == "deny" }

// IsMosquitto reports whether a file can only be meant as an ACL file, because it is not JSON.
func IsMosquitto(data []byte) bool {
	text := strings.TrimLeft(string(data), "\ufeff \t\r\n")
	return text != "" && text[0] != '{' && text[0] != '[' && text[0] != '"'
}

// FromMosquitto translates an acl_file. The error names the first lines that Mosquitto would refuse, or the first denials
// that cannot be kept.
func FromMosquitto(data []byte, opt MosquittoOptions) (MosquittoPolicy, error) {
	lines, err := readACL(string(data))
	if err != nil {
		return MosquittoPolicy{}, err
	}
	var out MosquittoPolicy
	var errs lineErrors
	var rules aclRules
	for i := range lines {
		l := &lines[i]
		topic, problem := l.translate()
		if topic == "" && l.denies() && (l.pattern || l.user != "") {
			errs.add("line %d: %s", l.number, problem)
			continue
		}
		if topic != "" {
			rules.add(l, topic)
		}
		if problem == "" {
			problem = l.overridden(lines)
		}
		if problem != "" {
			out.Narrowed = append(out.Narrowed, fmt.Sprintf("line %d: %s", l.number, problem))
		}
	}
	if errs.count > 0 {
		return MosquittoPolicy{}, errs.err()
	}
	out.Documents, err = rules.documents(connectRules(lines), opt)
	return out, err
}

// lineErrorsMax keeps a file of another kind from filling the terminal.
const lineErrorsMax = 20

// lineErrors keeps the first errors of a file, and counts the others.
type lineErrors struct {
	first []error
	count int
}

func (e *lineErrors) add(format string, args ...any) {
	e.count++
	if e.count <= lineErrorsMax {
		e.first = append(e.first, fmt.Errorf(format, args...))
	}
}

func (e *lineErrors) err() error {
	if e.count > lineErrorsMax {
		return fmt.Errorf("%w\nand %d more lines: check that this is the acl_file of Mosquitto", errors.Join(e.first...), e.count-lineErrorsMax)
	}
	return errors.Join(e.first...)
}

func readACL(text string) (lines []aclLine, err error) {
	var errs lineErrors
	user := ""
	for i, line := range strings.Split(strings.TrimPrefix(text, "\ufeff"), "\n") {
		keyword, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		rest = strings.Trim(rest, " \t")
		switch {
		case keyword == "" || keyword[0] == '#':
		case !utf8.ValidString(line) || strings.ContainsRune(line, 0):
			errs.add("line %d: not UTF-8 text", i+1)
		case rest == "" || keyword != "user" && keyword != "topic" && keyword != "pattern":
			errs.add("line %d: want user NAME, topic [ACCESS] TOPIC or pattern [ACCESS] TOPIC", i+1)
		case keyword == "user":
			user = rest
		default:
			l := aclLine{number: i + 1, pattern: keyword == "pattern", access: "readwrite", topic: rest}
			if !l.pattern {
				l.user = user
			}
			if access, topic, found := strings.Cut(rest, " "); found {
				l.access = access
				l.topic = strings.TrimLeft(topic, " \t")
			}
			if aclActions[l.access] == "" {
				errs.add("line %d: unknown access %.40q: use read, write, readwrite or deny", i+1, l.access)
			}
			lines = append(lines, l)
		}
	}
	return lines, errs.err()
}

var aclVariables = strings.NewReplacer("%u", "${identity}", "%c", "${client}")

// translate returns the pattern of the line, or "" if it is left out. problem is empty if the pattern is exact.
func (l *aclLine) translate() (topic, problem string) {
	if !l.pattern && l.user == "" {
		return "", "applies to clients without a user name, which get no permissions"
	}
	topic = l.topic
	if strings.ContainsAny(topic+l.user, "*?") || strings.Contains(topic, "${") {
		if !l.denies() {
			return "", "policies cannot match a literal *, ? or ${, so the line is left out"
		}
		topic = strings.ReplaceAll(topic, "${", "?{")
		problem = "policies cannot match a literal *, ? or ${, so similar names are denied too"
	}
	if l.pattern {
		topic = aclVariables.Replace(topic)
	}
	if err := checkTopic(topic); err != nil {
		return "", err.Error()
	}
	if !telemetry.ValidDeviceID(l.user) {
		return topic, problem
	}
	levels := strings.Split(topic, "/")
	for i := range levels {
		if levels[i] == l.user { // users with the same topics then share a rule
			levels[i] = "${identity}"
		}
	}
	if shared := strings.Join(levels, "/"); len(shared) <= patternBytesMax {
		topic = shared
	}
	return topic, problem
}

// overridden names a user's permission that Mosquitto puts before this denying pattern. In a policy, the denial wins.
func (l *aclLine) overridden(lines []aclLine) string {
	if !l.pattern || !l.denies() {
		return ""
	}
	for i := range lines {
		other := &lines[i]
		if other.user != "" && !other.denies() && overlaps(strings.ReplaceAll(l.topic, "%u", other.user), other.topic) {
			return fmt.Sprintf("the denial also overrides the permissions of users, such as that on line %d", other.number)
		}
	}
	return ""
}

// overlaps reports whether a topic can match both a pattern, which may contain %c, and a filter.
func overlaps(pattern, filter string) bool {
	a := strings.Split(pattern, "/")
	b := strings.Split(filter, "/")
	for i := range min(len(a), len(b)) {
		if a[i] == "#" || b[i] == "#" {
			return true
		}
		if a[i] != b[i] && a[i] != "+" && b[i] != "+" && !strings.Contains(a[i], "%c") {
			return false
		}
	}
	if len(a) > len(b) {
		return a[len(b)] == "#"
	}
	return len(a) == len(b) || b[len(a)] == "#"
}

// connectRules returns the rules that Mosquitto implies. Subscriptions to Sluice's own $ topics have effects, so they are not among them.
func connectRules(lines []aclLine) []string {
	rules := []string{
		"  # Mosquitto accepts any client ID and any subscription.\n" +
			`  - {for: {identity: "*"}, allow: [connect, subscribe_only], clients: "*", topics: ["#", "$SYS/#"]}` + "\n",
	}
	if slices.ContainsFunc(lines, func(l aclLine) bool { return l.pattern }) {
		rules = append(rules,
			"  # Mosquitto applies no pattern to names with a wildcard.\n"+
				`  - {deny: connect, clients: ["*+*", "*#*"]}`+"\n",
			`  - {for: {identity: ["*+*", "*#*"]}, deny: connect, clients: "*"}`+"\n")
	}
	if slices.ContainsFunc(lines, func(l aclLine) bool { return l.pattern && strings.HasPrefix(l.topic, "%c") }) {
		rules = append(rules, "  # A client ID must not select the reserved topics.\n"+`  - {deny: connect, clients: "$*"}`+"\n")
	}
	return rules
}
