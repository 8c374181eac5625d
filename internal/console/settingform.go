package console

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/redact"
	"github.com/sluice-iot/sluice/internal/lib/yamljson"
)

const (
	// specBytesMax fits into a form with every byte escaped.
	specBytesMax = 512 << 10
	// secretsLife is how long a page can carry the secrets that were entered.
	secretsLife = time.Hour
	// specFile stands for the text area in errors, which begin with FILE:LINE.
	specFile = "spec"
)

var lineOfSpec = regexp.MustCompile(`^` + specFile + `:(\d+): `)

// settingForm is one setting as it is typed.
type settingForm struct {
	Kind v1.SettingKind
	Name string
	Text string // the spec
	Base string // digest of the spec that the edit began with; "" for a new setting

	Secrets []secretField
	Sealed  string            // entered, for the next request
	entered map[string]string // new secrets by variable
}

// secretField is the input for a reference to a secret. A page never contains the value.
type secretField struct {
	Variable, Label string
	Entered         bool
	Stored          bool
}

func digest(value any) string {
	text, _ := json.Marshal(value) // it came from JSON
	return fmt.Sprintf("%x", sha256.Sum256(text))
}

// specText returns the YAML of a spec, or "" if that is absent.
func specText(k *v1.SettingKind, spec json.RawMessage) (text string, err error) {
	switch {
	case spec == nil:
		return "", nil
	case k.Text:
		err = json.Unmarshal(spec, &text)
		return text, err
	}
	encoded, err := yamljson.Marshal(spec)
	return string(encoded), err
}

// formText undoes the line ends of a text area.
func formText(text string) string { return strings.ReplaceAll(text, "\r\n", "\n") }

// setting converts the form. Its lines let the cluster locate errors.
func (f *settingForm) setting() (v1.Setting, error) {
	s := v1.Setting{SettingID: v1.SettingID{Kind: f.Kind.Name, Name: f.Name}, File: specFile}
	var spec any = f.Text
	s.Lines = map[string]int{"text": 1}
	if !f.Kind.Text {
		r := yamljson.NewReader(specFile, f.Text)
		var err error
		if spec, err = readSpec(r); err != nil {
			return s, failure(http.StatusBadRequest, "%v", err)
		}
		s.Lines = r.Lines
	}
	var err error
	s.Spec, err = json.Marshal(spec)
	return s, err
}

// readSpec returns nil for an empty text, which the cluster refuses.
func readSpec(r *yamljson.Reader) (any, error) {
	root, err := r.Next()
	if root == nil {
		return nil, err
	}
	spec, err := r.Value(root, "spec")
	if err != nil {
		return nil, err
	}
	if fields, _ := spec.(map[string]any); fields["kind"] != nil && fields["spec"] != nil {
		return nil, r.ErrorAt(root.Line, "enter only the part below spec")
	}
	second, err := r.Next()
	if second != nil {
		err = r.ErrorAt(second.Line, "a second document begins here: use `sluice apply` for several settings")
	}
	return spec, err
}

// references returns the labels of the secrets that a spec refers to, by variable.
func references(k *v1.SettingKind, spec json.RawMessage) map[string]string {
	labels := map[string]string{}
	for _, match := range redact.Reference.FindAllStringSubmatch(string(spec), -1) {
		labels[match[1]] = match[1]
	}
	var fields map[string]any
	_ = json.Unmarshal(spec, &fields) // a text has none
	for _, name := range k.Secrets {
		addReferences(labels, name, fields[name])
	}
	return labels
}

func addReferences(labels map[string]string, path string, value any) {
	object, _ := value.(map[string]any)
	for key, inner := range object {
		if variable, ok := inner.(string); ok && key == "env" {
			labels[variable] = path
		} else {
			addReferences(labels, path+"."+key, inner)
		}
	}
}

// sealPurpose keeps the page of one user from being of use to another.
func (f *settingForm) sealPurpose(v *visit) string {
	text, _ := json.Marshal([]string{"secrets", v.who.Name, f.Kind.Name}) // it has only strings
	return string(text)
}

// readSecrets takes the secrets of this request and of the earlier ones. It fails if those have expired.
func (f *settingForm) readSecrets(v *visit) (err error) {
	f.entered = map[string]string{}
	if sealed := v.r.PostForm.Get("sealed"); sealed != "" {
		text, _ := v.console.cookies.open(f.sealPurpose(v), sealed, clock.Now())
		if json.Unmarshal([]byte(text), &f.entered) != nil {
			err = failure(http.StatusBadRequest, "the secrets that you entered have expired: enter them again")
		}
	}
	for name := range v.r.PostForm {
		variable, ok := strings.CutPrefix(name, "secret.")
		if value := strings.TrimRight(formText(v.r.PostForm.Get(name)), "\n"); ok && value != "" {
			f.entered[variable] = value
		}
	}
	return err
}

// offerSecrets adds an input for each reference in the form, or in the stored spec if the form cannot be read.
func (f *settingForm) offerSecrets(v *visit, stored json.RawMessage) {
	known := references(&f.Kind, stored)
	labels := known
	if s, err := f.setting(); err == nil {
		labels = references(&f.Kind, s.Spec)
	}
	for _, variable := range slices.Sorted(maps.Keys(labels)) {
		f.Secrets = append(f.Secrets, secretField{Variable: variable, Label: labels[variable], Entered: f.entered[variable] != "", Stored: known[variable] != ""})
	}
	if len(f.entered) > 0 {
		text, _ := json.Marshal(f.entered) // it has only strings
		f.Sealed = v.console.cookies.seal(f.sealPurpose(v), string(text), clock.Now().Add(secretsLife))
	}
}

// Rows is the height of the text area.
func (f *settingForm) Rows() int { return min(max(strings.Count(f.Text, "\n")+2, 8), 30) }
