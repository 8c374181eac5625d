package provision

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"

	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/yamldoc"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// TemplatesKind names the templates among the settings of the cluster.
	TemplatesKind = "provisioning-templates"
	// TemplatesMax is how many there can be.
	TemplatesMax = 256
	// TemplateBytesMax bounds one. AWS takes 10 KB, which is more where it is quoted.
	TemplateBytesMax = 20 << 10

	// pseudo begins the parameters that come from the certificate.
	pseudo = "AWS::IoT::Certificate::"
	// CertificateID is the parameter with the fingerprint of the device's certificate.
	CertificateID = pseudo + "Id"
)

// templateName is what AWS allows. The name is a level of a topic.
var templateName = regexp.MustCompile(`^[0-9A-Za-z_-]{1,36}$`)

// Template says what becomes of a device that comes in.
type Template struct {
	// Hook is asked before each device, in the form of AWS's pre-provisioning hook; "" is nobody.
	Hook string
	// Life is how long certificates are valid.
	Life time.Duration
	// RSA has the keys that the cluster makes be RSA keys, for devices that read no others.
	RSA bool

	parameters    map[string]*string // their defaults
	mappings      map[string]map[string]map[string]expression
	thing         expression
	attributes    map[string]expression // by their names here
	groups, kind  *expression
	fixedGroups   []string // those that depend on no parameter
	policies      []expression
	configuration map[string]expression
	override      struct{ attributes, kind, groups string }
}

// lifeDefault is long, since most firmware never renews.
const lifeDefault = 10 * 365 * 24 * time.Hour

// What becomes of the attributes of a device that has some.
const (
	nothing = "DO_NOTHING"
	replace = "REPLACE"
	fail    = "FAIL"
	merge   = "MERGE"
)

// reader gathers what is wrong with a template.
type reader struct {
	*Template
	errs []error
}

func (t *reader) wrong(path, format string, args ...any) {
	t.errs = append(t.errs, fmt.Errorf(path+" "+format, args...))
}

// ParseTemplate reads a template of AWS IoT Core as JSON or YAML, or what `aws iot describe-provisioning-template`
// prints. The error has a line for each part without a translation.
func ParseTemplate(text string) (*Template, error) {
	root, err := decode(text)
	if err != nil {
		return nil, err
	}
	t := &reader{Template: &Template{Life: lifeDefault, parameters: map[string]*string{}, attributes: map[string]expression{}, configuration: map[string]expression{}}}
	t.override.attributes, t.override.kind, t.override.groups = merge, replace, merge
	if body, ok := root["templateBody"].(string); ok {
		if root["preProvisioningHook"] != nil {
			t.wrong("preProvisioningHook", "is a Lambda function, which Sluice cannot invoke: expose it at an https URL, and add Sluice: {Hook: https://...} to the template")
		}
		if root, err = decode(body); err != nil {
			return nil, fmt.Errorf("templateBody: %w", err)
		}
	}
	// In this order, because a part refers to those before it.
	sections := []struct {
		name string
		read func(path string, node map[string]any)
	}{
		{"Parameters", t.readParameters}, {"Mappings", t.readMappings}, {"Resources", t.readResources}, {"DeviceConfiguration", t.readConfiguration}, {"Sluice", t.readOptions},
	}
	known := []string{"Description", "AWSTemplateFormatVersion", "Version"} // which say nothing about devices
	for _, s := range sections {
		known = append(known, s.name)
		if node, ok := root[s.name]; ok {
			t.section(s.name, node, s.read)
		}
	}
	t.known("", root, known...)
	if t.thing.make == nil && t.thing.text == "" && len(t.errs) == 0 {
		t.wrong("Resources", "has no AWS::IoT::Thing with a ThingName, which is used as the device id")
	}
	return t.Template, errors.Join(t.errs...)
}

func decode(text string) (root map[string]any, err error) {
	if len(text) > TemplateBytesMax {
		return nil, fmt.Errorf("the template is %d bytes, at most %d are allowed", len(text), TemplateBytesMax)
	}
	if strings.HasPrefix(strings.TrimSpace(text), "{") {
		if err = json.Unmarshal([]byte(text), &root); err != nil {
			return nil, fmt.Errorf("the template is not valid JSON: %w", err)
		}
	} else {
		tokens := lexer.Tokenize(text)
		if line, err := yamldoc.Check(tokens); err != nil {
			return nil, fmt.Errorf("line %d: the template is %w", line, err)
		}
		f, err := parser.Parse(tokens, 0)
		if err == nil {
			for _, doc := range f.Docs {
				if doc.Body != nil && len(ast.Filter(ast.AliasType, doc.Body)) > 0 { // a few of them make gigabytes
					return nil, errors.New("the template has aliases (*name), which are not supported: expand them")
				}
			}
			err = yaml.Unmarshal([]byte(text), &root)
		}
		if err != nil {
			return nil, errors.New("the template is not valid YAML: " + obs.OneLine(yaml.FormatError(err, false, false)))
		}
	}
	if len(root) == 0 {
		return nil, errors.New("the template is empty")
	}
	return root, nil
}

func (t *reader) section(path string, node any, read func(string, map[string]any)) {
	if m, ok := node.(map[string]any); ok {
		read(path, m)
	} else if node != nil {
		t.wrong(path, "must be a map of names to values")
	}
}

// known refuses every key that has no translation.
func (t *reader) known(path string, node map[string]any, keys ...string) {
	for _, key := range slices.Sorted(maps.Keys(node)) {
		if !slices.Contains(keys, key) {
			t.wrong(strings.TrimPrefix(path+"."+key, "."), "is not supported (supported: %s)", strings.Join(keys, ", "))
		}
	}
}

func (t *reader) readParameters(path string, node map[string]any) {
	for name, v := range node {
		at := path + "." + name
		t.parameters[name] = nil
		t.section(at, v, func(_ string, p map[string]any) {
			t.known(at, p, "Type", "Default", "Description")
			if kind, ok := p["Type"]; ok && kind != "String" {
				t.wrong(at+".Type", "is %v: all parameters must be of type String", kind)
			}
			if v, ok := p["Default"]; ok {
				text, ok := v.(string)
				if !ok {
					t.wrong(at+".Default", "is %v, not a string: put it in quotes", v)
				}
				t.parameters[name] = &text
			}
		})
	}
}

func (t *reader) readMappings(path string, node map[string]any) {
	t.mappings = map[string]map[string]map[string]expression{}
	for name, v := range node {
		t.mappings[name] = map[string]map[string]expression{}
		t.section(path+"."+name, v, func(path string, keys map[string]any) {
			for key, v := range keys {
				t.mappings[name][key] = map[string]expression{}
				t.section(path+"."+key, v, func(path string, values map[string]any) {
					for last, v := range values {
						if _, computed := v.(map[string]any); computed {
							t.wrong(path+"."+last, "is a function: Mappings can only contain strings and lists of strings")
							continue
						}
						t.mappings[name][key][last] = t.compile(path+"."+last, v)
					}
				})
			}
		})
	}
}

func (t *reader) readResources(path string, node map[string]any) {
	things := 0
	for _, name := range slices.Sorted(maps.Keys(node)) {
		at := path + "." + name
		t.section(at, node[name], func(_ string, r map[string]any) {
			t.known(at, r, "Type", "Properties", "OverrideSettings")
			properties, _ := r["Properties"].(map[string]any)
			override, _ := r["OverrideSettings"].(map[string]any)
			switch r["Type"] {
			case "AWS::IoT::Thing":
				things++
				t.readThing(at+".Properties", properties)
				t.readOverride(at+".OverrideSettings", override)
			case "AWS::IoT::Certificate":
				t.readCertificate(at+".Properties", properties)
			case "AWS::IoT::Policy":
				t.readPolicy(at+".Properties", properties)
			default:
				t.wrong(at+".Type", "is %v, which is not supported: use AWS::IoT::Thing, AWS::IoT::Certificate or AWS::IoT::Policy", r["Type"])
			}
		})
	}
	if things > 1 {
		t.wrong(path, "has %d things, expected one", things)
	}
}

// constantTexts returns the items of a list that are plain strings.
func constantTexts(node any) (texts []string) {
	items, _ := node.([]any)
	for _, item := range items {
		if text, ok := item.(string); ok {
			texts = slices.AppendSeq(texts, telemetry.Items(text))
		}
	}
	return texts
}

func (t *reader) readThing(path string, p map[string]any) {
	t.known(path, p, "ThingName", "AttributePayload", "ThingTypeName", "ThingGroups", "BillingGroup")
	if v, ok := p["ThingName"]; ok {
		t.thing = t.compile(path+".ThingName", v)
		if t.thing.make == nil && t.thing.text != "" {
			t.wrong(path+".ThingName", "is %q for all devices: derive it from a parameter", t.thing.text)
		}
	}
	if v, ok := p["AttributePayload"]; ok {
		t.section(path+".AttributePayload", v, func(path string, attributes map[string]any) {
			for name, v := range attributes {
				t.attribute(path+"."+name, telemetry.FleetPrefix+name, v)
			}
		})
	}
	if v, ok := p["ThingTypeName"]; ok {
		e := t.compile(path+".ThingTypeName", v)
		t.kind = &e
	}
	if v, ok := p["ThingGroups"]; ok {
		e := t.compile(path+".ThingGroups", v)
		t.groups = &e
		t.fixedGroups = constantTexts(v)
	}
	if v, ok := p["BillingGroup"]; ok {
		t.attribute(path+".BillingGroup", telemetry.FleetPrefix+"billing_group", v)
	}
}

func (t *reader) attribute(path, name string, v any) {
	if slices.Contains([]string{telemetry.FleetGroup, telemetry.FleetType, telemetry.FleetPolicy}, name) {
		t.wrong(path, "would set the reserved attribute %s: choose another name", name)
	}
	if err := telemetry.CheckAttributes([]telemetry.Attribute{{Key: name, Value: "x"}}); err != nil {
		t.wrong(path, "cannot be an attribute: %v", err)
	}
	t.attributes[name] = t.compile(path, v)
}

// readOverride takes both spellings of AWS's documentation.
func (t *reader) readOverride(path string, node map[string]any) {
	for name, v := range node {
		into := map[string]*string{
			"attributepayload": &t.override.attributes, "thingtypename": &t.override.kind, "thinggroups": &t.override.groups,
		}[strings.ToLower(strings.ReplaceAll(name, "_", ""))]
		if into == nil {
			t.wrong(path+"."+name, "is not supported: use AttributePayload, ThingTypeName or ThingGroups")
			continue
		}
		text, _ := v.(string)
		if !slices.Contains([]string{nothing, replace, fail}, text) && (text != merge || into == &t.override.kind) {
			t.wrong(path+"."+name, "is %v: use DO_NOTHING, REPLACE, FAIL or, except for ThingTypeName, MERGE", v)
		}
		*into = text
	}
}

func (t *reader) readCertificate(path string, p map[string]any) {
	t.known(path, p, "CertificateId", "Status")
	if v, ok := p["CertificateId"]; ok {
		t.compile(path+".CertificateId", v) // it is the one that the device has asked for
	}
	if v, ok := p["Status"]; ok {
		if text, _ := v.(string); !strings.EqualFold(text, "ACTIVE") {
			t.wrong(path+".Status", "is %v: provisioned certificates are always active; use Sluice: {Hook: https://...} to reject devices", v)
		}
	}
}

func (t *reader) readPolicy(path string, p map[string]any) {
	if p["PolicyDocument"] != nil {
		t.wrong(path+".PolicyDocument", "is not supported inline: import it (sluice policy import FILE --name NAME), and use PolicyName: NAME")
		return
	}
	t.known(path, p, "PolicyName")
	if v, ok := p["PolicyName"]; ok {
		t.policies = append(t.policies, t.compile(path+".PolicyName", v))
	}
}

func (t *reader) readConfiguration(path string, node map[string]any) {
	for name, v := range node {
		t.configuration[name] = t.compile(path+"."+name, v)
	}
}

// readOptions reads the section that is Sluice's own.
func (t *reader) readOptions(path string, node map[string]any) {
	t.known(path, node, "Hook", "CertificateLife", "Key")
	for name, v := range node {
		text, at := fmt.Sprint(v), path+"."+name
		switch name {
		case "Hook":
			u, err := url.Parse(text)
			if t.Hook = text; err != nil || u.Host == "" || u.Scheme != "https" && u.Scheme != "http" {
				t.wrong(at, "is not a valid URL: use https://HOST/PATH")
			}
		case "CertificateLife":
			life, err := duration.Parse(text)
			if t.Life = life; err != nil || life < time.Hour {
				t.wrong(at, "is %q: use a duration of at least 1h, such as 365d or 24h", text)
			}
		case "Key":
			if t.RSA = text == "RSA"; text != "RSA" && text != "EC" {
				t.wrong(at, "is %q: use EC or RSA", text)
			}
		}
	}
}

// GroupNames returns the groups that the template fills whatever the parameters are.
func (t *Template) GroupNames() []string {
	if t.groups == nil || t.groups.make != nil {
		return t.fixedGroups
	}
	names, _ := t.groups.asList(scope{}) // a constant needs no parameters
	return names
}

// PolicyNames are the policies that the template names for all devices.
func (t *Template) PolicyNames() (names []string) {
	for _, p := range t.policies {
		if p.make == nil {
			names = append(names, p.text)
		}
	}
	return names
}

// Parameters are those that have to be given for a device, and those that may be.
func (t *Template) Parameters() (needed, optional []string) {
	for _, name := range slices.Sorted(maps.Keys(t.parameters)) {
		switch {
		case strings.HasPrefix(name, pseudo):
		case t.parameters[name] == nil:
			needed = append(needed, name)
		default:
			optional = append(optional, name)
		}
	}
	return needed, optional
}

// CheckTemplate says what is wrong with the template of a name, as settings.Kind wants it.
func CheckTemplate(texts map[string]string, name string) error {
	if !templateName.MatchString(name) {
		return fmt.Errorf("invalid template name %q: use up to 36 letters, digits, _ and -", name)
	}
	_, err := ParseTemplate(texts[name])
	return err
}
