package inventory

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestEditedTellsOperatorsChangesFromAWSs(t *testing.T) {
	const old, now = "rules:\n  - {allow: publish, topics: a}\n", "rules:\n  - {allow: publish, topics: b}\n"
	for stored, want := range map[string]bool{
		PolicyText(old, Auto):            false,
		PolicyText(old, Enforced):        false,
		Enforce(PolicyText(old, DryRun)): false,
		string(DryRun) + now:             false, // of a release without checksums
		old:                              true,
		string(DryRun) + PolicyText(now, Enforced):                     true,
		strings.Replace(PolicyText(now, Enforced), "allow", "deny", 1): true,
	} {
		if got := Edited(stored, now); got != want {
			t.Errorf("%q: edited %v, want %v", stored, got, want)
		}
	}
}

func TestAttributeMergeKeepsChangesOfBothSides(t *testing.T) {
	type attributes = map[string]string
	first := attributes{"same": "1", "aws": "1", "local": "1", "both": "1", "dropped at aws": "1", "dropped here": "1"}
	have, _ := AttributeMerge{Remove: true}.Apply(attributes{"own": "1"}, first)
	have["local"], have["both"] = "here", "here"
	delete(have, "dropped here")
	second := attributes{"same": "1", "aws": "2", "local": "1", "both": "2", "dropped here": "1", "new": "1"}
	for how, want := range map[AttributeMerge]attributes{
		{Remove: true}:                  {"own": "1", "same": "1", "aws": "2", "local": "here", "both": "here", "new": "1"},
		{}:                              {"own": "1", "same": "1", "aws": "2", "local": "here", "both": "here", "new": "1", "dropped at aws": "1"},
		{Remove: true, Overwrite: true}: {"own": "1", "same": "1", "aws": "2", "local": "1", "both": "2", "new": "1", "dropped here": "1"},
	} {
		got, conflicts := how.Apply(have, second)
		again, still := how.Apply(got, second)
		if !maps.Equal(again, got) || !slices.Equal(still, conflicts) || slices.Equal(conflicts, []string{"both"}) == how.Overwrite {
			t.Errorf("%+v: %v with conflicts %v, then %v with %v", how, got, conflicts, again, still)
		}
		if delete(got, ImportedAttribute); !maps.Equal(got, want) {
			t.Errorf("%+v: %v, want %v", how, got, want)
		}
	}
}

func TestDeviceKeepsAPolicyThatCannotBeReadAnyMore(t *testing.T) {
	inv := newInventory()
	inv.attach("lamp", "cert/"+strings.Repeat("a", 64))
	for name, statement := range map[string]string{
		"allows":       `{"Effect":"Allow","Action":"iot:Connect","Resource":"*"}`,
		"untranslated": `{"Effect":"Deny","NotAction":"iot:Connect","Resource":"*"}`,
		"unsaved":      "",
	} {
		inv.listed[name] = true
		inv.target(name, "cert/"+strings.Repeat("a", 64))
		if statement != "" {
			inv.policies[name] = []byte(`{"policyDocument":{"Statement":[` + statement + `]}}`)
		}
	}
	p := inv.ScopedPlan(true, func(string) bool { return false })
	got := p.Wanted(&p.Devices[0], map[string]string{"fleet.policy": "aws-detached,aws-unsaved,aws-untranslated"})["fleet.policy"]
	if want := "aws-allows,aws-unsaved,aws-untranslated"; got != want {
		t.Errorf("policies %q, want %q", got, want)
	}
}
