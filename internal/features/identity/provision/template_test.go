package provision

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

func template(t testing.TB, text string) *Template {
	t.Helper()
	tpl, err := ParseTemplate(text)
	if err != nil {
		t.Fatal(err)
	}
	return tpl
}

func read(t testing.TB, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestATemplateOfAWSMakesADevice(t *testing.T) {
	for _, file := range []string{"testdata/lamps.json", "testdata/lamps.yaml", "testdata/described.json"} {
		tpl := template(t, read(t, file))
		d, err := tpl.Device(map[string]string{"SerialNumber": "7", "Location": "hall,2", "unknown": "x"})
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		want := Device{
			ID:            "lamp-7",
			Attributes:    map[string]string{"fleet.site": "Bonn", "fleet.floor": "2", "fleet.group": "lamps,eu-lamps", "fleet.thing_type": "lamp", "fleet.policy": "lamps", "fleet.billing_group": "b"},
			Configuration: map[string]string{"url": "https://bonn.example", "topic": "lamps/7/${x}", "told": "hall,2"},
		}
		if d.ID != want.ID || !maps.Equal(d.Attributes, want.Attributes) || !maps.Equal(d.Configuration, want.Configuration) {
			t.Errorf("%s:\n%+v\nwant\n%+v", file, d, want)
		}
		if needed, optional := tpl.Parameters(); !slices.Equal(needed, []string{"Location", "SerialNumber"}) || !slices.Equal(optional, []string{"Site"}) {
			t.Errorf("%s needs %q, takes %q", file, needed, optional)
		}
	}
}

func TestWhatHasNoTranslationIsNamed(t *testing.T) {
	const thing = `{"Parameters":{"S":{"Type":"String"}},"Resources":{"thing":{"Type":"AWS::IoT::Thing","Properties":{"ThingName":{"Ref":"S"}%s}}%s}%s}`
	with := func(properties, resources, sections string) string {
		return strings.NewReplacer("%s}}%s}%s", properties+"}}"+resources+"}"+sections).Replace(thing)
	}
	template(t, with("", "", ""))
	for text, want := range map[string]string{
		"":               "empty",
		"{":              "not valid JSON",
		"a: [":           "not valid YAML",
		"a: &a 1\nb: *a": "aliases",

		"a: " + strings.Repeat("[", 10_000): "levels deep",

		`{"Resources":{"thing":{"Type":"AWS::IoT::Thing"}}}`:                                                         "has no AWS::IoT::Thing with a ThingName",
		with(`,"PackageVersions":"x"`, "", ""):                                                                       "Resources.thing.Properties.PackageVersions is not supported",
		with(`,"ThingTypeName":{"Fn::GetAtt":["a","b"]}`, "", ""):                                                    "Resources.thing.Properties.ThingTypeName.Fn::GetAtt is an unsupported function",
		with(`,"ThingTypeName":{"Ref":"T"}`, "", ""):                                                                 `"T" is not declared in Parameters`,
		with(`,"ThingTypeName":{"Fn::Sub":"a${T}"}`, "", ""):                                                         `"T" is not declared in Parameters`,
		with(`,"ThingTypeName":{"Fn::FindInMap":["a","b","c"]}`, "", ""):                                             "Mappings has no entry for a.b",
		with(`,"ThingTypeName":{"Fn::Select":["2",["a","b"]]}`, "", ""):                                              `no item "2" in a list of 2`,
		with(`,"ThingTypeName":{"Fn::Join":["a"]}`, "", ""):                                                          "requires a list of 2 arguments",
		with(`,"ThingTypeName":7`, "", ""):                                                                           "put it in quotes",
		with(`,"AttributePayload":{"group":"x"}`, "", ""):                                                            "choose another name",
		with("", `,"c":{"Type":"AWS::IoT::Certificate","Properties":{"Status":"INACTIVE"}}`, ""):                     "are always active",
		with("", `,"c":{"Type":"AWS::IoT::Certificate","Properties":{"CertificateSigningRequest":{"Ref":"S"}}}`, ""): "CertificateSigningRequest is not supported",
		with("", `,"p":{"Type":"AWS::IoT::Policy","Properties":{"PolicyDocument":"{}"}}`, ""):                        "sluice policy import",
		with("", `,"r":{"Type":"AWS::S3::Bucket"}`, ""):                                                              "AWS::S3::Bucket, which is not supported",
		with("", "", `,"DeviceConfiguration":{"a":{"b":"c"}}`):                                                       "is an unsupported function",
		with("", "", `,"Outputs":{}`):                                                                                "Outputs is not supported",
		with("", "", `,"Sluice":{"Hook":"lambda"}`):                                                                  "is not a valid URL",
		with("", "", `,"Sluice":{"CertificateLife":"1s"}`):                                                           "at least 1h",
		strings.Replace(with("", "", ""), `{"Ref":"S"}`, `"one"`, 1):                                                 "for all devices",
		`{"templateBody":"{}","preProvisioningHook":{"targetArn":"arn:aws:lambda"}}`:                                 "empty",
	} {
		if _, err := ParseTemplate(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\n  %v\n  want %q", text, err, want)
		}
	}
	if err := CheckTemplate(map[string]string{"a/b": with("", "", "")}, "a/b"); err == nil {
		t.Error("a name that is no level of a topic")
	}
	own := template(t, with("", "", `,"Sluice":{"Hook":"https://example.net/hook?a=b","CertificateLife":"90d","Key":"RSA"}`))
	if !own.RSA || own.Life != 90*24*time.Hour || own.Hook != "https://example.net/hook?a=b" {
		t.Errorf("%+v", own)
	}
}

func TestWhatADeviceTellsIsBounded(t *testing.T) {
	tpl := template(t, `{"Parameters":{"S":{"Type":"String"},"Site":{"Type":"String","Default":"x"}},"Resources":{"thing":{"Type":"AWS::IoT::Thing","Properties":{
		"ThingName":{"Ref":"S"},"ThingGroups":["lamps",{"Ref":"Site"}]}}}}`)
	for want, p := range map[string]map[string]string{
		"S is missing":                          {},
		"is not a valid device id":              {"S": "a/b"},
		"has a comma":                           {"S": "a", "Site": "Bonn,admins"},
		"is longer than":                        {"S": "a", "Site": strings.Repeat("x", 5000)},
		"has control characters":                {"S": "a", "Site": "Bonn\x00admins"},
		"at most 100":                           many(101),
		`ThingName "" is not a valid device id`: {"S": ""},
	} {
		if d, err := tpl.Device(p); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.99v: %+v, %v, want %q", p, d, err, want)
		}
	}
	// A text that grows with each function is stopped on the way.
	bomb := `{"Ref":"S"}`
	for range 30 {
		bomb = `{"Fn::Sub":["${a}${a}${a}${a}",{"a":` + bomb + `}]}`
	}
	if _, err := template(t, strings.Replace(`{"Parameters":{"S":{}},"Resources":{"t":{"Type":"AWS::IoT::Thing","Properties":{"ThingName":X}}}}`, "X", bomb, 1)).
		Device(map[string]string{"S": "aaaa"}); err == nil || !strings.Contains(err.Error(), "longer than") {
		t.Errorf("a text that grows: %v", err)
	}
}

func many(n int) map[string]string {
	out := map[string]string{}
	for i := range n {
		out[strings.Repeat("p", i+1)] = ""
	}
	return out
}

func TestOverridesOfADeviceThatExists(t *testing.T) {
	text := `{"Parameters":{"S":{}},"Resources":{"t":{"Type":"AWS::IoT::Thing","Properties":{"ThingName":{"Ref":"S"},"AttributePayload":{"site":"new"},"ThingTypeName":"lamp","ThingGroups":["a"]},
		"OverrideSettings":{"AttributePayload":"A","ThingTypeName":"T","THING_GROUPS":"G"}}}}`
	old := []telemetry.Attribute{{Key: "fleet.devices", Value: "m"}, {Key: "fleet.group", Value: "b"}, {Key: "fleet.site", Value: "old"}, {Key: "model", Value: "x"}}
	for rules, want := range map[[3]string]string{
		{merge, replace, merge}:     "fleet.devices=m fleet.group=b,a fleet.site=new fleet.thing_type=lamp model=x",
		{replace, replace, replace}: "fleet.group=a fleet.site=new fleet.thing_type=lamp model=x",
		{nothing, nothing, nothing}: "fleet.devices=m fleet.group=b fleet.site=old model=x",
		{fail, nothing, nothing}:    `device d already exists, and its fleet.site is "old", not "new"`,
	} {
		d, err := template(t, strings.NewReplacer(`"A"`, `"`+rules[0]+`"`, `"T"`, `"`+rules[1]+`"`, `"G"`, `"`+rules[2]+`"`).Replace(text)).Device(map[string]string{"S": "d"})
		if err != nil {
			t.Fatal(err)
		}
		show := func(list []telemetry.Attribute, err error) string {
			if err != nil {
				return err.Error()
			}
			var parts []string
			for _, a := range list {
				parts = append(parts, a.Key+"="+a.Value)
			}
			return strings.Join(parts, " ")
		}
		if got := show(d.merged(old)); got != want {
			t.Errorf("%v:\n%s\nwant\n%s", rules, got, want)
		}
		if got := show(d.merged(old[3:])); got != "fleet.group=a fleet.site=new fleet.thing_type=lamp model=x" {
			t.Errorf("%v, a new device: %s", rules, got)
		}
		if again := show(d.merged(old)); again != want {
			t.Errorf("%v, once more: %s", rules, again)
		}
	}
}
