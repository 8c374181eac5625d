package policy

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/auth"
)

const sampleACL = `# plugs
pattern write tele/%u/#
pattern read %c/set
pattern read devices/%u/config

user backend
topic read #
topic deny tele/vault/#
topic cmnd/Living Room
`

func importedRights(t *testing.T, acl string, opt MosquittoOptions) func(user, client string) *Rights {
	t.Helper()
	translated, err := FromMosquitto([]byte(acl), opt)
	if err != nil || len(translated.Narrowed) > 0 {
		t.Fatalf("got %v and %q", err, translated.Narrowed)
	}
	texts := map[string]string{}
	for i, text := range translated.Documents {
		texts[fmt.Sprint(i)] = text
	}
	a := New(slog.New(slog.DiscardHandler), nil)
	a.UseWithout(Own)
	if err := a.Use(texts); err != nil {
		t.Fatal(err)
	}
	return func(user, client string) *Rights {
		r, err := a.Open(t.Context(), auth.Client{Identity: user, Device: user, ID: client})
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
}

func TestAnACLFileGrantsItsTopicsAndNoOthers(t *testing.T) {
	acl := strings.Replace(sampleACL, "topic cmnd", "topic write cmnd", 1)
	rights := importedRights(t, acl, MosquittoOptions{})
	for _, c := range []struct {
		user, client string
		action       auth.Action
		name         string
		want         bool
	}{
		{"m1", "esp-7", auth.Connect, "esp-7", true},
		{"m1", "a+b", auth.Connect, "a+b", false},
		{"m1", "$aws", auth.Connect, "$aws", false},
		{"", "esp-7", auth.Connect, "esp-7", false},
		{"m1", "esp-7", auth.Retain, "tele/m1/LWT", true},
		{"m1", "esp-7", auth.Publish, "tele/m2/LWT", false},
		{"m1", "esp-7", auth.Subscribe, "#", true},
		{"m1", "esp-7", auth.Subscribe, "$aws/commands/things/m2/#", false},
		{"m1", "esp-7", auth.Receive, "esp-7/set", true},
		{"m1", "esp-7", auth.Receive, "tele/m1/LWT", false},
		{"m1", "esp-7", auth.Publish, "devices/m1/config", false},
		{"backend", "b", auth.Receive, "tele/m1/LWT", true},
		{"backend", "b", auth.Receive, "tele/vault/LWT", false},
		{"backend", "b", auth.Publish, "cmnd/Living Room", true},
	} {
		if got := rights(c.user, c.client).Allow(c.action, c.name); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
	m1 := rights("m1", "esp-7")
	if !m1.Stores("tele/m1/SENSOR") || m1.Stores("tele/m2/SENSOR") || m1.Writes("m2") {
		t.Error("readings must be stored exactly from the topics that the login may publish on")
	}
	for _, opt := range []MosquittoOptions{{OwnTopics: true}, {DryRun: true}} {
		if !importedRights(t, acl, opt)("m1", "m1").Writes("m1") {
			t.Errorf("%+v: a device has lost its own topics", opt)
		}
	}
}

func TestInexactACLLinesAreNamed(t *testing.T) {
	for acl, want := range map[string]string{
		"topic read public/#":                         "line 1: applies to clients without a user name",
		"user a\ntopic x/*":                           "line 2: policies cannot match a literal",
		"user a*\ntopic x":                            "line 2: policies cannot match a literal",
		"pattern x/${client}":                         "line 1: policies cannot match a literal",
		"user a\ntopic x/#\npattern deny x/%c/secret": "line 3: the denial also overrides",
		"user a\ntopic x/#/y":                         "line 2: topic x/#/y never matches",
		"user a\ntopic deny x/#/y":                    "error line 2",
		"usr a\ntopic x":                              "error line 1",
		sampleACL:                                     "error line 9: unknown access",
	} {
		translated, err := FromMosquitto([]byte(acl), MosquittoOptions{})
		got := strings.Join(translated.Narrowed, "\n")
		if err != nil {
			got = "error " + err.Error()
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%q: got %q, want %q", acl, got, want)
		}
	}
}

func TestALargeACLFileIsSplit(t *testing.T) {
	var acl strings.Builder
	for i := range 10_000 {
		fmt.Fprintf(&acl, "user meter-%d\ntopic write site/meter-%[1]d/#\ntopic read hall/%d\n", i, i%50)
	}
	last := importedRights(t, acl.String(), MosquittoOptions{})("meter-9999", "x")
	if !last.Allow(auth.Publish, "site/meter-9999/w") || !last.Allow(auth.Receive, "hall/49") || last.Allow(auth.Receive, "hall/48") {
		t.Error("the last user has wrong permissions")
	}
}

func FuzzFromMosquitto(f *testing.F) {
	f.Add(sampleACL)
	f.Add("user a\"b\ntopic write x\"], y: [\\\npattern deny ${%u}")
	f.Fuzz(func(t *testing.T, acl string) {
		translated, _ := FromMosquitto([]byte(acl), MosquittoOptions{})
		for _, text := range translated.Documents {
			d, _ := parse("", text)
			if d.dry || !d.withoutOwnTopics {
				t.Errorf("%q changes the header of its document:\n%s", acl, text)
			}
		}
	})
}
