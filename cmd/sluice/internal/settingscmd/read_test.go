package settingscmd

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/yamldoc"
)

var knownKinds = []v1.SettingKind{{Name: "mapping", Text: true}, {Name: "receiver", Secrets: []string{"url", "headers"}}}

func parsed(text string) ([]v1.Setting, error) {
	r := reader{kinds: knownKinds[:1]}
	r.parse("f", yamldoc.Text([]byte(text)))
	return r.request.Settings, errors.Join(r.problems...)
}

var specs = map[string]string{
	"kind: rule\nspec: {a: &a {x: 1}, b: &b {x: 2, y: 2}, c: {<<: [*a, *b], z: 3}}":       `{"a":{"x":1},"b":{"x":2,"y":2},"c":{"x":1,"y":2,"z":3}}`,
	"kind: mapping\nspec:\n  rules: [&a {topic: a, payload: number}, {<<: *a, topic: b}]": `"rules: [{topic: a, payload: number}, {topic: b, payload: number}]\n"`,
	"\ufeff---\r\nkind: Group\r\nspec: {devices: [007, 1e5, no, 0x1F, 12:30]}\r\n---\r\n": `{"devices":["007",1e5,"no","0x1F","12:30"]}`,
	"{\n\t\"kind\": \"rule\",\n\t\"spec\": {\"for\": \"1m\"}\n}":                          `{"for":"1m"}`,
	"kind: rule\nspec: {a: &a {x: 1, y: 2}, b: {y: 3, <<: *a}}":                           `{"a":{"x":1,"y":2},"b":{"x":1,"y":3}}`,
	"spec:\n    # why\n    rules:\n    - topic: a\n\nkind: mapping\n":                     `"# why\nrules:\n- topic: a\n"`,
	"kind: mapping\nspec:\n  rules: []\n---\n# end":                                       `"rules: []\n"`,
}

func TestFilesAsPeopleWriteThem(t *testing.T) {
	for text, want := range specs {
		if got, err := parsed(text); err != nil || len(got) != 1 || string(got[0].Spec) != want {
			t.Errorf("%q: %s, %v; want %s", text, mustJSON(got), err, want)
		}
	}
}

func TestMistakesNameTheirLine(t *testing.T) {
	for text, want := range map[string]string{
		"kind: rule\n---\nkind: rule\nspec:\n\tfor: 1m":  "f:5: indented with a tab",
		"kind: rule\nspec:\n  a: 1\n  b: 2\n c: 3":       "f:5: invalid YAML",
		"kind: rule\nname: a\nkind: rule":                "f:3: duplicate key",
		"kind: rule\nspec:\n\u00a0\u00a0for: 1m":         "f:3: unknown key",
		"kind: rule\nspec:\n  for: {{ .Values.for }}":    "f:3: invalid key",
		"kind: rule\nspec:\n  condition: !running and x": "f:3: YAML tags",
		"kind: rule\nspec: &a [*a]":                      "f:2: too many aliases",
		"\nrules: []":                                    "f:2: kind is missing",
	} {
		if _, err := parsed(text); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

func mustJSON(v any) []byte { text, _ := json.Marshal(v); return text }

func TestExportedTextIsReadBackExactly(t *testing.T) {
	pieces := rapid.SampledFrom([]string{"\n", "\r", " ", "\t", "a", "---", "#", ": ", "null", "007", "1e5", "True", "<<", "'", `"`, "\u00a0", "\u2028", "\u0085", "\ufeff", "\x00", "🧊"})
	rapid.Check(t, func(t *rapid.T) {
		text := strings.Join(rapid.SliceOf(pieces).Draw(t, "text"), "")
		for kind, spec := range map[string]any{"mapping": text, "rule": map[string]any{text: []any{text, 1.5, true, nil}}} {
			file, _ := marshal(v1.SettingID{Kind: kind, Name: text}, mustJSON(spec))
			got, err := parsed(string(file) + "---\n" + string(file))
			var back any
			if err != nil || len(got) != 2 || json.Unmarshal(got[0].Spec, &back) != nil || !reflect.DeepEqual(back, spec) || got[0].Name != text {
				t.Fatalf("%q was exported as\n%s\nand read as %s, %v", text, file, mustJSON(got), err)
			}
		}
	})
}

func TestConfigMapDirectoryAndSecretFiles(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("KEY", "k")
	if err := errors.Join(
		os.Mkdir(filepath.Join(dir, "..data"), 0o700),
		os.WriteFile(filepath.Join(dir, "..data", "a.yaml"), []byte("kind: receiver\nspec: {url: {file: url}, headers: {X: {env: KEY}}, to: {env: HOME}}"), 0o600),
		os.WriteFile(filepath.Join(dir, "url"), []byte("u\r\n"), 0o600),
		os.Symlink("..data/a.yaml", filepath.Join(dir, "a.yaml")), os.Symlink(".", filepath.Join(dir, "loop")),
	); err != nil {
		t.Fatal(err)
	}
	req, err := (&ApplyCmd{File: []string{dir}}).read(knownKinds)
	if want := map[string]string{"env:KEY": "k", "file:" + dir + "/url": "u"}; err != nil || len(req.Settings) != 1 || !reflect.DeepEqual(req.Secrets, want) {
		t.Errorf("%s, %v; want one setting and the secrets %v", mustJSON(req), err, want)
	}
}

func FuzzParse(f *testing.F) {
	for text := range specs {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := parsed(text); err != nil && !strings.HasPrefix(err.Error(), "f:") {
			t.Errorf("%q: the error %q has no place", text, err)
		}
	})
}
