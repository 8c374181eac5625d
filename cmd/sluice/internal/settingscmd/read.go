package settingscmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/internal/lib/redact"
	"github.com/sluice-iot/sluice/internal/lib/yamldoc"
	"github.com/sluice-iot/sluice/internal/lib/yamljson"
)

// reader turns files into a request.
type reader struct {
	kinds    []v1.SettingKind
	request  v1.ApplyRequest
	problems []error
	skipped  []string
	seen     map[string]bool // real paths
	repeated int             // paths that were read before

	optionalSecrets bool // the files of secrets may be absent
}

// found grows with every path that is not empty.
func (r *reader) found() int { return len(r.request.Settings) + len(r.problems) + r.repeated }

// readPath follows symbolic links and skips hidden entries, as the directory of a Kubernetes ConfigMap requires.
func (r *reader) readPath(path string, named bool) error {
	if real, err := filepath.EvalSymlinks(path); err == nil && r.seen[real] {
		r.repeated++
		return nil
	} else if err == nil {
		r.seen[real] = true
	}
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		entries, err := os.ReadDir(path)
		for _, entry := range entries {
			if err == nil && !strings.HasPrefix(entry.Name(), ".") {
				err = r.readPath(filepath.Join(path, entry.Name()), false)
			}
		}
		return err
	}
	if base := strings.ToLower(filepath.Base(path)); !named && (base == "kustomization.yaml" || base == "kustomization.yml") {
		return nil
	}
	if !named && !slices.Contains([]string{".yaml", ".yml", ".json"}, strings.ToLower(filepath.Ext(path))) {
		r.skipped = append(r.skipped, path)
		return nil
	}
	text, err := flagvalue.ReadAll(path)
	if err == nil {
		r.parse(path, yamldoc.Text(text))
	}
	return err
}

// file is the state of parsing one file.
type file struct {
	*reader
	*yamljson.Reader
	name  string
	lines []string
}

func (r *reader) parse(name, text string) {
	f := &file{reader: r, Reader: yamljson.NewReader(name, text), name: name, lines: strings.Split(text, "\n")}
	for {
		root, err := f.Next()
		if root == nil && err == nil {
			return
		} else if err != nil {
			r.problems = append(r.problems, err)
			return
		}
		if err := f.document(root); err != nil {
			r.problems = append(r.problems, err)
		}
	}
}

func (f *file) document(root *yaml.Node) error {
	value, err := f.Value(root, "")
	if err != nil {
		return err
	}
	fields, _ := value.(map[string]any)
	if fields["kind"] == nil {
		return f.ErrorAt(root.Line, "kind is missing: a setting has the keys kind, name and spec")
	}
	s := v1.Setting{SettingID: v1.SettingID{Kind: strings.ToLower(fmt.Sprint(fields["kind"]))}, File: f.name, Lines: f.Lines}
	var kind v1.SettingKind // the cluster reports an unknown one
	if i := slices.IndexFunc(f.kinds, func(k v1.SettingKind) bool { return k.Name == s.Kind }); i >= 0 {
		kind = f.kinds[i]
	}
	for pair := range slices.Chunk(root.Content, 2) {
		switch key, value := pair[0], pair[1]; {
		case key.Value == "name":
			s.Name = cmp.Or(value.Alias, value).Value
		case key.Value == "renamed_from":
			s.RenamedFrom = cmp.Or(value.Alias, value).Value
			if s.RenamedFrom == "" {
				return f.ErrorAt(key.Line, "renamed_from must be one earlier name")
			}
		case key.Value == "spec" && kind.Text && value.Kind == yaml.MappingNode && value.Style != yaml.FlowStyle && hasAnchors(value):
			text, err := yaml.Marshal(expand(value))
			if err != nil {
				return f.ErrorAt(key.Line, "expand aliases: %v", err)
			}
			fields["spec"] = string(text)
		case key.Value == "spec" && kind.Text:
			fields["spec"] = f.text(key, value, fields["spec"])
		case key.Value != "spec" && key.Value != "kind":
			return f.ErrorAt(key.Line, "unknown key %.80q: a setting has the keys kind, name and spec; indent its fields below spec with spaces", key.Value)
		}
	}
	spec, _ := fields["spec"].(map[string]any)
	for _, field := range kind.Secrets {
		if err := f.resolve(spec[field], "spec."+field); err != nil {
			return err
		}
	}
	s.Spec, err = json.Marshal(fields["spec"])
	for _, match := range redact.Reference.FindAllStringSubmatch(string(s.Spec), -1) {
		f.request.Secrets["env:"+match[1]] = strings.TrimRight(os.Getenv(match[1]), "\r\n")
	}
	f.request.Settings = append(f.request.Settings, s)
	return err
}

// text returns the spec of a kind that stores YAML. Nested YAML is taken from the source, to keep its comments and lines.
func (f *file) text(key, node *yaml.Node, value any) any {
	switch {
	case node.Style == yaml.LiteralStyle:
		f.Lines["text"] = node.Line + 1
		return value
	case cmp.Or(node.Alias, node).Kind == yaml.ScalarNode:
		return value
	case node.Style == yaml.FlowStyle || node.Alias != nil:
		text, _ := json.Marshal(value) // it was built as JSON
		return string(text)
	}
	f.Lines["text"] = key.Line + 1
	var b strings.Builder
	for _, line := range f.lines[min(key.Line, len(f.lines)):] {
		content := strings.TrimLeft(line, " ")
		indent := len(line) - len(content)
		if indent < key.Column && content != "" && content[0] != '#' && !strings.HasPrefix(content+" ", "- ") {
			break
		}
		b.WriteString(line[min(indent, node.Column-1):] + "\n")
	}
	return strings.TrimRight(b.String(), "\n") + "\n"
}

// resolve adds the secrets that a field refers to. A relative path starts at the file that has it.
func (f *file) resolve(value any, path string) error {
	object, _ := value.(map[string]any)
	for key, inner := range object {
		switch name, ok := inner.(string); {
		case ok && key == "env":
			f.request.Secrets["env:"+name] = strings.TrimRight(os.Getenv(name), "\r\n")
		case ok && key == "file":
			if !filepath.IsAbs(name) {
				name = filepath.Join(filepath.Dir(f.name), name)
			}
			text, err := os.ReadFile(name)
			if f.optionalSecrets && errors.Is(err, os.ErrNotExist) {
				continue
			}
			secret := strings.TrimRight(yamldoc.Text(text), "\n")
			if err != nil || secret == "" {
				return f.ErrorAt(f.Lines[path], "read secret: %v", cmp.Or(err, fmt.Errorf("%s is empty", name)))
			}
			object[key], f.request.Secrets["file:"+name] = name, secret
		default:
			if err := f.resolve(inner, path+"."+key); err != nil {
				return err
			}
		}
	}
	return nil
}
