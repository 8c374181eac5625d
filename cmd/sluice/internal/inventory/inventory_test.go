package inventory

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

const (
	idA = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
	idB = "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
	idC = "cccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccc"
	arn = "arn:aws:iot:eu-west-1:123456789012:"
)

func policyOf(thing string) string {
	return `{"policyName":"of-` + thing + `","policyArn":"` + arn + `policy/of-` + thing + `","policyDocument":"{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Allow\",\"Action\":[\"iot:Publish\",\"iot:GetThingShadow\"],\"Resource\":\"` + arn + `topic/tele/` + thing + `/state\"}]}","defaultVersionId":"1"}`
}

// fleet is two things with a policy each, and a certificate without a thing.
var fleetFiles = map[string]string{
	"list-things.json": `{"things":[{"thingName":"lamp:1","thingTypeName":"lamp","thingArn":"` + arn + `thing/lamp:1","attributes":{"site":"Bonn"},"version":1},
		{"thingName":"lamp:2","thingArn":"` + arn + `thing/lamp:2","attributes":{},"version":2,"billingGroupName":"lighting"}]}`,
	"more-things.json": `{"things":[{"thingName":"lamp:3","attributes":{}}]}`,
	"list-certificates.json": `{"certificates":[{"certificateArn":"` + arn + `cert/` + idA + `","certificateId":"` + idA + `","status":"ACTIVE","creationDate":1573002340.451},
		{"certificateId":"` + idB + `","status":"INACTIVE"},{"certificateId":"` + idC + `","status":"ACTIVE"}]}`,
	"list-thing-principals/lamp:1.json":         `{"principals":["` + arn + `cert/` + idA + `"]}`,
	"list-thing-principals/lamp:2.json":         `{"principals":["` + arn + `cert/` + idA + `","` + arn + `cert/` + idB + `","eu-west-1:0f0e"]}`,
	"list-thing-principals/lamp:3.json":         `{"principals":[]}`,
	"list-things-in-thing-group/hall-1.json":    `{"things":["lamp:1"]}`,
	"list-thing-groups.json":                    `{"thingGroups":[{"groupName":"hall-1","groupArn":"` + arn + `thinggroup/hall-1"}]}`,
	"list-policies.json":                        `{"policies":[{"policyName":"of-lamp:1","policyArn":"x"},{"policyName":"unsaved","policyArn":"x"}]}`,
	"get-policy/of-lamp:1.json":                 policyOf("lamp:1"),
	"get-policy/of-c.json":                      policyOf("c"),
	"list-targets-for-policy/of-lamp:1.json":    `{"targets":["` + arn + `thinggroup/hall-1"]}`,
	"list-attached-policies/" + idC + ".json":   `{"policies":[{"policyName":"of-c","policyArn":"x"}]}`,
	"list-targets-for-policy/nobody-has-it.txt": `{"targets":[]}`,
}

func save(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestAFleetIsTranslated(t *testing.T) {
	inv, err := Read(save(t, fleetFiles))
	if err != nil {
		t.Fatal(err)
	}
	p := inv.Plan(true)
	if len(p.Devices) != 4 {
		t.Fatalf("devices %+v", p.Devices)
	}
	c, one, two := &p.Devices[0], &p.Devices[1], &p.Devices[2]
	if c.Name != idC || !slices.Equal(c.Certificates, []string{idC}) {
		t.Errorf("a certificate without a thing: %+v", c)
	}
	if one.Name != "lamp:1" || one.Attributes["fleet.site"] != "Bonn" || one.Attributes["fleet.thing_type"] != "lamp" ||
		one.Attributes["fleet.group"] != "hall-1" || one.Attributes["fleet.policy"] != "aws-of-lamp:1" {
		t.Errorf("a thing: %+v", one)
	}
	if !slices.Equal(two.Certificates, []string{idA}) || !slices.Equal(two.Closed, []string{idB}) {
		t.Errorf("certificates by their status: %+v", two)
	}
	if text := p.Policies["aws-of-lamp:1"]; !strings.Contains(text, `for: {fleet.policy: ["aws-of-lamp:1"]}`) || !strings.Contains(text, "tele/${device}/state") {
		t.Errorf("its policy:\n%s", text)
	}
	for _, want := range []Note{
		{"certificates shared by several things: each thing can log in as any of the others", idA + ": lamp:1, lamp:2"},
		{"certificates that are not active", idB + " of lamp:2 is INACTIVE"},
		{"certificates without a thing: the certificateId is used as the device id", idC},
		{"policies whose document was not exported: run get-policy", "unsaved"},
		{"billing groups", "lighting of lamp:2"},
		{"things without a certificate: register a credential for each", "lamp:3"},
		{"principals that are not certificates: these clients need a token or a password", "eu-west-1:0f0e of lamp:2"},
	} {
		if i := slices.IndexFunc(p.Notes, func(n Note) bool { return n.What == want.What }); i < 0 || p.Notes[i].Name != want.Name {
			t.Errorf("no note %+v in %+v", want, p.Notes)
		}
	}
	if !slices.ContainsFunc(p.Notes, func(n Note) bool { return strings.Contains(n.Name, "iot:GetThingShadow") }) {
		t.Errorf("an action without a translation is not named: %+v", p.Notes)
	}
}

// TestAPolicyForEachThingIsOne: of a hundred thousand there would be no end.
func TestAPolicyForEachThingIsOne(t *testing.T) {
	files := map[string]string{"things.json": `{"things":[{"thingName":"a"},{"thingName":"b"}]}`}
	for thing, id := range map[string]string{"a": idA, "b": idB} {
		files["principals/"+thing+".json"] = `{"principals":["` + arn + `cert/` + id + `"]}`
		files["policies/"+thing+".json"] = policyOf(thing)
		files["list-targets-for-policy-of-"+thing+".json"] = `{"targets":["` + arn + `cert/` + id + `"]}`
	}
	inv, err := Read(save(t, files))
	if err != nil {
		t.Fatal(err)
	}
	p := inv.Plan(true)
	if text := p.Policies["aws-of-a"]; len(p.Policies) != 1 || !strings.Contains(text, `for: {device: ["*"]}`) {
		t.Errorf("policies %q, notes %+v", p.Policies, p.Notes)
	}
}

// TestListsAsPeopleSaveThem: by other programs, in pages, or in a form that has to be named.
func TestListsAsPeopleSaveThem(t *testing.T) {
	things := fleetFiles["list-things.json"]
	wide := func(e unicode.Endianness, bom unicode.BOMPolicy) string {
		s, err := unicode.UTF16(e, bom).NewEncoder().String(strings.ReplaceAll(things, "\n", "\r\n"))
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	for name, text := range map[string]string{
		"BOM": "\ufeff" + things, "PowerShell": wide(unicode.LittleEndian, unicode.UseBOM),
		"one behind another": `{"things":[{"thingName":"lamp:1","attributes":{"site":"Bonn"}}],"nextToken":"x"}{"things":[{"thingName":"lamp:2"}]}`,
		"gathered":           `[{"things":[{"thingName":"lamp:1","attributes":{"site":"Bonn"}}],"NextToken":"x"},{"things":[{"thingName":"lamp:2"}]}]`,
		"the inside":         `[{"thingName":"lamp:1","attributes":{"site":"Bonn"}},{"thingName":"lamp:2"}]`,
	} {
		inv, err := Read(save(t, map[string]string{"x.json": text}))
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if p := inv.Plan(false); len(p.Devices) != 2 || p.Devices[0].Attributes["fleet.site"] != "Bonn" {
			t.Errorf("%s: %+v", name, p.Devices)
		}
	}
	for want, text := range map[string]string{
		"YAML":                       "things:\n- attributes: {}\n  thingName: lamp\n",
		"text output":                "THINGS\tarn\tlamp\t1\n",
		"a table":                    "-----\n| ListThings |\n",
		"invalid or truncated":       things[:100],
		"is incomplete":              `{"things":[{"thingName":"a"}],"nextToken":"abc"}`,
		"empty":                      " \n",
		"the AWS CLI failed":         "\nAn error occurred (AccessDeniedException) when calling the ListThings operation: no\n",
		"not a list of things":       `{"jobs":[]}`,
		"cannot tell which resource": `{"things":["a"]}`,
	} {
		if _, err := Read(save(t, map[string]string{"things.json": text, "other.json": `{"certificates":[]}`})); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "things.json") {
			t.Errorf("%q: %v, want it to say %q", text, err, want)
		}
	}
}
