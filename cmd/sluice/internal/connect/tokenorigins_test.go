package connect

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTheSavedTokenGoesOnlyToItsCluster(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CONFIG_HOME", "")
	t.Setenv("SLUICE_TOKEN", "")
	save := func(path, text string) {
		t.Helper()
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(a APIFlags, want string) {
		t.Helper()
		got, err := a.Token()
		if got != want || err != nil || strings.Contains(a.withheld, originsFile()) != (want == "") {
			t.Errorf("%s: got %q, %v, remedy %q; want %q", a.API, got, err, a.withheld, want)
		}
	}
	save(ownTokenFile(), "first\n")
	expect(APIFlags{API: "https://other"}, "")

	t.Setenv("SLUICE_API", "https://n0,https://n1:8080")
	own := APIFlags{API: "https://N0:443/"}
	expect(own, "first")
	expect(APIFlags{API: "https://n1:8080"}, "first")
	expect(APIFlags{API: "http://n1:8080"}, "")
	expect(own.AtNode("https://n2"), "first")
	expect(own.AtNode("http://n2"), "")
	expect(APIFlags{API: "https://other"}.AtNode("https://n2"), "")

	t.Setenv("SLUICE_API", "https://other")
	expect(APIFlags{API: "https://other"}, "")
	save(originsFile(), fmt.Sprintln(tokenDigest("first"), "http://n2"))
	expect(APIFlags{API: "http://n2:80"}, "first")

	save(ownTokenFile(), "second\n")
	expect(APIFlags{API: "https://other"}, "second")
	expect(APIFlags{API: "http://n2"}, "")
}
