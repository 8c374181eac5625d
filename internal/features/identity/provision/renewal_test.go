package provision

import (
	"strings"
	"testing"
)

func TestRenewalMakesNoDeviceAnotherOne(t *testing.T) {
	s := newShards()
	v := newService(t, s, "", Claim{ID: "factory", Again: true})
	factory := Caller{Claim: "factory"}
	serial := func(n string) map[string]string { return map[string]string{"SerialNumber": n} }
	lamp := func(n string) Caller {
		issued, r, err := v.Provision(t.Context(), factory, nil, serial(n))
		if err != nil || !s.admits(r.Device, parsed(t, issued.PEM)) {
			t.Fatalf("lamp %s: %v", n, err)
		}
		return Showing(r.Device, parsed(t, issued.PEM))
	}
	seven, eight := lamp("7"), lamp("8")
	unregistered, err := v.Create(t.Context(), factory, nil)
	if err != nil {
		t.Fatal(err)
	}
	csr, _ := request(t)
	for _, csr := range [][]byte{nil, csr} {
		next, err := v.Create(t.Context(), seven, csr)
		if err != nil {
			t.Fatal(err)
		}
		for name, k := range map[string]struct {
			who                 Caller
			token, serial, want string
		}{
			"as another device":           {seven, next.Token, "8", "AccessDenied"},
			"as a new device":             {seven, next.Token, "9", "AccessDenied"},
			"by another device":           {eight, next.Token, "8", "InvalidCertificateOwnershipToken"},
			"by a claim":                  {factory, next.Token, "8", "InvalidCertificateOwnershipToken"},
			"a certificate of a claim":    {seven, unregistered.Token, "7", "AccessDenied"},
			"without a device or a claim": {Caller{}, next.Token, "7", "InvalidCertificateOwnershipToken"},
		} {
			if got, err := v.Register(t.Context(), k.who, "lamps", k.token, serial(k.serial)); code(err) != k.want {
				t.Errorf("%s: %+v, %v, want %s", name, got, err, k.want)
			}
		}
		for _, template := range []string{"lamps", "lamps", ""} {
			if got, err := v.Register(t.Context(), seven, template, next.Token, serial("7")); err != nil || got.Device != "lamp-7" {
				t.Errorf("itself, with template %q: %+v, %v", template, got, err)
			}
		}
		if c := parsed(t, next.PEM); !s.admits("lamp-7", c) || s.admits("lamp-8", c) {
			t.Error("the new certificate is not of lamp-7 alone")
		}
	}
}

func TestTemplateFindsImportedPolicy(t *testing.T) {
	v := newService(t, newShards(), "")
	v.Policy = func(name string) bool { return name == "aws-lamps" }
	text := strings.Replace(strings.Replace(lamps, "%s", "", 1), `"Resources":{`, `"Resources":{"policy":{"Type":"AWS::IoT::Policy","Properties":{"PolicyName":"lamps"}},`, 1)
	if err := v.UseTemplates(map[string]string{"lamps": text}); err != nil {
		t.Fatal(err)
	}
	d, err := v.device(t.Context(), Caller{}, "lamps", certificate{}, map[string]string{"SerialNumber": "7"})
	if err != nil || d.Attributes["fleet.policy"] != "aws-lamps" {
		t.Errorf("%+v, %v", d, err)
	}
}
