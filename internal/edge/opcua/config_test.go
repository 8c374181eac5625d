package opcua

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/gopcua/opcua/ua"
)

func TestValidateNamesTheSetting(t *testing.T) {
	for path, c := range map[string]Config{
		"address": {Address: "https://plc"}, "security_mode": {SecurityMode: "auto"}, "security_policy": {SecurityPolicy: "None"},
		"server_sha256": {ServerSHA256: strings.Repeat("a", 40)}, "password": {Password: "x"}, "queue_size": {QueueSize: 1},
	} {
		c.Address, c.Devices = cmp.Or(c.Address, "plc"), []Device{{"d", []Sensor{{Name: "a", Node: "i=1"}}}}
		if errs := c.Validate(); len(errs) != 1 || errs[0].Path != path {
			t.Errorf("%+v: got %v, want an error for %s", c, errs, path)
		}
	}
}

func TestParseNode(t *testing.T) {
	const guid = "72962B91-FA75-4AE6-8D28-B404DC7DAF63"
	for text, want := range map[string]string{
		"i=2258": "i=2258", ` ns=3; s="DB 1"."a;b"`: `ns=3;s="DB 1"."a;b"`, "nsu=urn:a%3Bb;i=70000": "ns=1;i=70000", //nolint:gocritic // the leading space is the test
		"ns=1;g={" + guid + "}": "ns=1;g=" + guid, "ns=1;b=YQ==": "ns=1;b=YQ==",
		"": "", "Tank.Level": "", "ns=2;Level": "", "ns=2,s=Level": "", "ns=x;i=1": "", "ns=2;i=a": "", "ns=2;g=1": "", "nsu=;i=1": "",
	} {
		got := ""
		if n, ok := parseNode(text); ok {
			id, _ := n.resolve([]string{"", "urn:a;b"})
			got = fmt.Sprint(id)
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestServerCannotWeakenSecurity(t *testing.T) {
	tokens := []*ua.UserTokenPolicy{{TokenType: ua.UserTokenTypeUserName, SecurityPolicyURI: ua.SecurityPolicyURINone}}
	offered := []*ua.EndpointDescription{
		{SecurityMode: ua.MessageSecurityModeNone, SecurityPolicyURI: ua.SecurityPolicyURINone, UserIdentityTokens: tokens},
		{SecurityMode: ua.MessageSecurityModeSign, SecurityPolicyURI: ua.SecurityPolicyURIBasic256Sha256, UserIdentityTokens: tokens},
		{SecurityMode: ua.MessageSecurityModeSignAndEncrypt, SecurityPolicyURI: ua.SecurityPolicyURIBasic128Rsa15, UserIdentityTokens: tokens},
	}
	for want, c := range map[string]Config{
		"no endpoint matches":  {Username: "u"},
		"unencrypted password": {Username: "u", SecurityMode: "Sign"},
		"server's certificate": {Username: "u", SecurityMode: "Sign", InsecurePassword: true},
		"anonymous":            {SecurityMode: "None"},
		"<nil>":                {Username: "u", SecurityMode: "None", InsecurePassword: true},
	} {
		if _, err := c.selectEndpoint(offered); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%+v: got %v, want %q", c, err, want)
		}
	}
}
