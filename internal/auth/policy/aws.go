package policy

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/auth"
)

// ImportPrefix begins the names of the policies that the import of an AWS account stores.
const ImportPrefix = "aws-"

// FromAWS translates a policy of AWS IoT Core, or what `aws iot get-policy` prints, into a document. The error has a
// line for each part without a translation. With leaveOut, parts of allow statements are left out instead, and told.
func FromAWS(data []byte, dryRun, leaveOut bool) (text string, left []string, err error) {
	return FromAWSFor(nil, data, dryRun, leaveOut)
}

// FromAWSFor is FromAWS for a policy that only some clients have: those for whom each of the variables has the value.
func FromAWSFor(who map[string]string, data []byte, dryRun, leaveOut bool) (text string, left []string, err error) {
	var file struct {
		PolicyDocument json.RawMessage `json:"policyDocument"`
		Statement      json.RawMessage
	}
	if err := json.Unmarshal(data, &file); err != nil {
		return "", nil, fmt.Errorf("the policy is not valid JSON: %w", err)
	}
	if inner := file.PolicyDocument; inner != nil {
		var quoted string
		if json.Unmarshal(inner, &quoted) == nil {
			inner = []byte(quoted)
		}
		return FromAWSFor(who, inner, dryRun, leaveOut)
	}
	var statements []map[string]json.RawMessage
	if json.Unmarshal(file.Statement, &statements) != nil {
		statements = make([]map[string]json.RawMessage, 1)
		if err := json.Unmarshal(file.Statement, &statements[0]); err != nil {
			return "", nil, errors.New("the policy has no Statement: provide an AWS IoT policy document")
		}
	}
	im := &importer{who: map[string]string{}}
	for name, value := range who {
		im.who[name] = quoteAll([]string{value})
	}
	var errs []error
	for i, s := range statements {
		im.place, im.wrong = fmt.Sprintf("Statement %d", i+1), nil
		if sid := one(s["Sid"]); sid != "" {
			im.place += " (" + sid + ")"
		}
		im.statement(s)
		if leaveOut && one(s["Effect"]) == "Allow" {
			for _, err := range im.wrong {
				left = append(left, err.Error())
			}
		} else {
			errs = append(errs, im.wrong...)
		}
	}
	if len(errs) > 0 {
		return "", left, errors.Join(errs...)
	}
	text = im.write(dryRun)
	_, err = parse("", text)
	return text, left, err
}

// importer gathers rules, and what has no translation.
type importer struct {
	who   map[string]string // conditions of all rules
	place string
	wrong []error
	rules []*imported
}

// imported is a rule; equal ones for several actions become one.
type imported struct {
	effect, who, about string
	names              []string // patterns
	actions            []string
}

func (im *importer) refuse(format string, args ...any) {
	im.wrong = append(im.wrong, fmt.Errorf("%s, "+format, append([]any{im.place}, args...)...))
}

// awsActions are those of MQTT, with the kinds of their resources.
var awsActions = []struct{ name, resource, action string }{
	{"iot:Connect", "client/", "connect"},
	{"iot:Publish", "topic/", "publish"},
	{"iot:RetainPublish", "topic/", "retain"},
	{"iot:Subscribe", "topicfilter/", "subscribe_only"},
	{"iot:Receive", "topic/", "receive"},
}

func (im *importer) statement(s map[string]json.RawMessage) {
	for _, member := range slices.Sorted(maps.Keys(s)) {
		if !slices.Contains([]string{"Sid", "Effect", "Action", "Resource", "Condition"}, member) {
			im.refuse("%s is not supported: rewrite the statement with Action and Resource", member)
		}
	}
	effect := map[string]string{"Allow": "allow", "Deny": "deny"}[one(s["Effect"])]
	if effect == "" {
		im.refuse("Effect %s: want Allow or Deny", s["Effect"])
		return
	}
	who, ok := im.conditions(s["Condition"])
	if !ok {
		return // without its condition it would say more
	}
	resources := list(s["Resource"])
	used := make([]bool, len(resources))
	for _, name := range list(s["Action"]) {
		found := false
		for _, a := range awsActions {
			if !match(name, a.name, false) {
				continue
			}
			found = true
			var patterns []string
			for i, r := range resources {
				if p, ok := im.resource(r, a.resource, a.action, &used[i]); ok {
					patterns = append(patterns, p)
				}
			}
			im.add(effect, who, a.action, patterns)
		}
		if !found {
			im.refuse("Action %s: not an MQTT action, and policies apply only to MQTT", name)
		}
	}
	for i, r := range resources {
		if !used[i] {
			im.refuse("Resource %s: no action in the statement applies to it", r)
		}
	}
}

// resource is the pattern of an ARN if that is of a kind.
func (im *importer) resource(arn, kind, action string, used *bool) (string, bool) {
	rest := arn
	if arn != "*" {
		parts := strings.SplitN(arn, ":", 6)
		if len(parts) < 6 || parts[0] != "arn" || parts[2] != "iot" {
			return "", false
		}
		rest = parts[5]
	}
	name, ok := strings.CutPrefix(rest, kind)
	if rest == "*" {
		name, ok = "*", true
	}
	if !ok {
		return "", false
	}
	*used = true
	if kind == "topic/" && strings.ContainsAny(name, "+#") {
		im.refuse("Resource %s: never matches, because + and # are not wildcards in AWS policies: use *", arn)
		return "", false
	}
	out, err := replace(name, func(v string) (string, error) {
		ours, err := awsVariable(v)
		return "${" + ours + "}", err
	})
	if err == nil && kind != "client/" {
		err = checkTopic(out)
	}
	if err != nil {
		im.refuse("Resource %s (%s): %w", arn, action, err)
		return "", false
	}
	return out, true
}

// awsVariable is our name of a variable.
func awsVariable(name string) (string, error) {
	switch name {
	case "iot:ClientId":
		return "client", nil
	case "aws:SourceIp":
		return "address", nil
	case "iot:Connection.Thing.ThingName":
		return "device", nil
	case "iot:Connection.Thing.ThingTypeName":
		return fleet + "thing_type", nil
	case "iot:Certificate.Subject.CommonName":
		return "identity", nil
	}
	if key, ok := strings.CutPrefix(name, "iot:Connection.Thing.Attributes["); ok && len(key) > 1 && strings.HasSuffix(key, "]") {
		return fleet + strings.TrimSuffix(key, "]"), nil
	}
	return "", fmt.Errorf("%s is not supported: store the value in a device attribute %sNAME and use ${%sNAME}", name, fleet, fleet)
}

// conditions are the members of for.
func (im *importer) conditions(data json.RawMessage) (string, bool) {
	var operators map[string]map[string]json.RawMessage
	if len(data) > 0 && json.Unmarshal(data, &operators) != nil {
		im.refuse("Condition: want operators with keys")
		return "", false
	}
	who, before := maps.Clone(im.who), len(im.wrong)
	for _, op := range slices.Sorted(maps.Keys(operators)) {
		for _, key := range slices.Sorted(maps.Keys(operators[op])) {
			values := list(operators[op][key])
			name, quoted, err := condition1(op, key, values)
			if err == nil && name != "" && who[name] != "" && who[name] != quoted {
				err = errors.New("multiple conditions on the same key: use one statement for each")
			}
			if err != nil {
				im.refuse("Condition %s on %s: %w", op, key, err)
			} else if name != "" {
				who[name] = quoted
			}
		}
	}
	var out []string
	for _, name := range slices.Sorted(maps.Keys(who)) {
		out = append(out, name+": "+who[name])
	}
	return strings.Join(out, ", "), len(im.wrong) == before
}

// condition1 translates one; no name means that it is always fulfilled.
func condition1(op, key string, values []string) (name, quoted string, err error) {
	switch {
	case key == "iot:ConnectAttributes":
		if op == "ForAllValues:StringEquals" && slices.Contains(values, "PersistentConnect") && slices.Contains(values, "LastWill") {
			return "", "", nil
		}
		return "", "", errors.New("every client that may connect can use persistent sessions and wills: only ForAllValues:StringEquals with PersistentConnect and LastWill is supported")
	case key == "iot:Connection.Thing.IsAttached":
		if op == "Bool" && slices.Equal(values, []string{"true"}) {
			return "device", `["*"]`, nil
		}
		return "", "", errors.New("only true is supported")
	case op == "IpAddress" && key == "aws:SourceIp":
	case op == "StringEquals", op == "ForAnyValue:StringEquals":
		for _, v := range values {
			if strings.ContainsAny(v, "*?") {
				return "", "", fmt.Errorf("%s contains a literal * or ?, which Sluice would treat as a wildcard", v)
			}
		}
	case op == "StringLike", op == "ForAnyValue:StringLike":
	default:
		return "", "", errors.New("unsupported condition: use StringEquals, StringLike, their ForAnyValue forms, Bool or IpAddress")
	}
	for _, v := range values {
		if strings.Contains(v, "${") {
			return "", "", fmt.Errorf("%s: a variable can only be compared with literal strings", v)
		}
	}
	name, err = awsVariable(key)
	if name == "address" && op != "IpAddress" {
		err = errors.New("use IpAddress")
	}
	return name, quoteAll(values), err
}

// add puts an action to a rule about the same.
func (im *importer) add(effect, who, action string, patterns []string) {
	if len(patterns) == 0 {
		return
	}
	slices.Sort(patterns)
	patterns = slices.Compact(patterns)
	about := "topics"
	if action == "connect" {
		about = "clients"
	}
	for _, r := range im.rules {
		if r.effect == effect && r.who == who && r.about == about && slices.Equal(r.names, patterns) {
			if !slices.Contains(r.actions, action) {
				r.actions = append(r.actions, action)
			}
			return
		}
	}
	im.rules = append(im.rules, &imported{effect, who, about, patterns, []string{action}})
}

func (im *importer) write(dryRun bool) string {
	var b bytes.Buffer
	if dryRun {
		b.WriteString("dry_run: true\n")
	}
	if len(im.rules) == 0 {
		b.WriteString("rules: []\n")
		return b.String()
	}
	b.WriteString("rules:\n")
	for _, r := range im.rules {
		if i, j := slices.Index(r.actions, "subscribe_only"), slices.Index(r.actions, auth.Receive.String()); i >= 0 && j >= 0 {
			r.actions[i] = "subscribe"
			r.actions = slices.Delete(r.actions, j, j+1)
		}
		fmt.Fprintf(&b, "  - %s: [%s]\n", r.effect, strings.Join(r.actions, ", "))
		if r.who != "" {
			fmt.Fprintf(&b, "    for: {%s}\n", r.who)
		}
		fmt.Fprintf(&b, "    %s: %s\n", r.about, quoteAll(r.names))
	}
	return b.String()
}

// quoteAll writes texts as a list, which YAML reads as JSON does.
func quoteAll(texts []string) string {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(texts) // texts always have a form
	return strings.TrimSpace(b.String())
}

// list is a text or a list of texts.
func list(data json.RawMessage) (out []string) {
	if json.Unmarshal(data, &out) != nil {
		out = []string{one(data)}
	}
	return out
}

func one(data json.RawMessage) (s string) {
	if len(data) > 0 && json.Unmarshal(data, &s) != nil {
		s = string(data) // true is as good as "true"
	}
	return s
}
