package policy

import (
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/auth"
)

const lamps = `{"Version":"2012-10-17","Statement":[
 {"Effect":"Allow","Action":"iot:Connect","Resource":"arn:aws:iot:eu-west-1:123:client/${iot:Connection.Thing.ThingName}",
  "Condition":{"Bool":{"iot:Connection.Thing.IsAttached":["true"]}}},
 {"Effect":"Allow","Action":["iot:Publish","iot:Receive"],"Resource":["arn:aws:iot:eu-west-1:123:topic/$aws/things/${iot:Connection.Thing.ThingName}/*"]},
 {"Effect":"Allow","Action":["iot:Subscribe"],"Resource":["arn:aws:iot:eu-west-1:123:topicfilter/$aws/things/${iot:Connection.Thing.ThingName}/*"]},
 {"Effect":"Deny","Action":"iot:Publish","Resource":"arn:aws:iot:eu-west-1:123:topic/lamps/?/${iot:Connection.Thing.Attributes[site]}",
  "Condition":{"IpAddress":{"aws:SourceIp":"10.0.0.0/8"},"StringEquals":{"iot:Connection.Thing.ThingTypeName":["lamp","bulb"]}}}]}`

func TestPoliciesOfAWSAreTranslated(t *testing.T) {
	got, left, err := FromAWS([]byte(lamps), true, false)
	want := `dry_run: true
rules:
  - allow: [connect]
    for: {device: ["*"]}
    clients: ["${device}"]
  - allow: [publish, subscribe]
    topics: ["$aws/things/${device}/*"]
  - deny: [publish]
    for: {address: ["10.0.0.0/8"], fleet.thing_type: ["lamp","bulb"]}
    topics: ["lamps/?/${fleet.site}"]
`
	if err != nil || left != nil || got != want {
		t.Errorf("%v, left out %q, got\n%s\nwant\n%s", err, left, got, want)
	}
	quoted := `{"policyName":"lamps","policyDocument":"` + strings.NewReplacer(`"`, `\"`, "\n", "").Replace(lamps) + `"}`
	if same, _, err := FromAWS([]byte(quoted), true, false); err != nil || same != got {
		t.Errorf("as the tool prints it: %v\n%s", err, same)
	}
	everything, _, err := FromAWS([]byte(`{"Statement":{"Effect":"Allow","Action":"iot:*","Resource":"*"}}`), false, false)
	if err != nil {
		t.Fatal(err)
	}
	for a := range auth.Actions {
		if x := explain(t, everything, subject("a", "b", nil), auth.Action(a), "$aws/x"); !x.Allowed {
			t.Errorf("everything, but not %s: %+v", auth.Action(a), x)
		}
	}
}

func TestWhatHasNoTranslationIsNamedWithItsPlace(t *testing.T) {
	statement := func(members string) string {
		return `{"Statement":[{"Effect":"Allow","Action":"iot:Connect","Resource":"*"},{"Sid":"two","Effect":"Allow",` + members + `}]}`
	}
	const topic = `"Resource":"arn:aws:iot:r:1:topic/a"`
	for members, want := range map[string]string{
		`"Action":"iot:GetThingShadow","Resource":"*"`:                                                                   "Action iot:GetThingShadow",
		`"Action":"iot:Publish","NotResource":"*"`:                                                                       "NotResource",
		`"Action":"iot:Publish","Resource":"arn:aws:iot:r:1:topic/a/+/b"`:                                                "never matches",
		`"Action":"iot:Publish","Resource":"arn:aws:iot:r:1:topicfilter/a"`:                                              "no action in the statement applies to it",
		`"Action":"iot:Publish","Resource":"arn:aws:iot:r:1:topic/${iot:Certificate.Subject.Organization}"`:              "iot:Certificate.Subject.Organization is not supported",
		`"Action":"iot:Publish",` + topic + `,"Condition":{"DateLessThan":{"aws:CurrentTime":"2020"}}`:                   "Condition DateLessThan on aws:CurrentTime",
		`"Action":"iot:Publish",` + topic + `,"Condition":{"StringEquals":{"iot:Connection.Thing.Attributes[a]":"x*"}}`:  "treat as a wildcard",
		`"Action":"iot:Publish",` + topic + `,"Condition":{"ForAllValues:StringEquals":{"iot:ConnectAttributes":["x"]}}`: "Condition ForAllValues:StringEquals on iot:ConnectAttributes",
		`"Action":"iot:Publish",` + topic + `,"Condition":{"Bool":{"iot:Connection.Thing.IsAttached":"false"}}`:          "only true",
		`"Action":"iot:Subscribe","Resource":"arn:aws:iot:r:1:topicfilter/a+b"`:                                          "never matches",
	} {
		_, _, err := FromAWS([]byte(statement(members)), false, false)
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "Statement 2 (two)") {
			t.Errorf("%s: %v, want %q", members, err, want)
		}
		text, left, err := FromAWS([]byte(statement(members)), false, true)
		if err != nil || len(left) == 0 || strings.Contains(text, "publish") {
			t.Errorf("%s, left out: %v, %q\n%s", members, err, left, text)
		}
		if _, _, err := FromAWS([]byte(strings.ReplaceAll(statement(members), "Allow", "Deny")), false, true); err == nil {
			t.Errorf("%s: a deny was left out", members)
		}
	}
}
