package kinds

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/features/apply"
	"github.com/sluice-iot/sluice/internal/lib/redact"
)

// secretFieldsKind names the kind of setting and its only document.
const secretFieldsKind = "secret-fields"

const secretFieldsBytesMax = 4 << 10

var (
	secretFieldName = regexp.MustCompile(`^[^\s"\\]+$`)
)

// secretFieldsSpec declares the names of the fields whose values are secret in every setting.
type secretFieldsSpec struct {
	Names []string `json:"names"`
}

func parseSecretFields(text string) (spec secretFieldsSpec, _ error) {
	if text == "" {
		return spec, nil
	}
	if err := json.Unmarshal([]byte(text), &spec); err != nil {
		return spec, fmt.Errorf("parse the secret fields: %w", err)
	}
	for _, name := range spec.Names {
		if !secretFieldName.MatchString(name) || redact.Fields(reservedFields).Declares(name) {
			return spec, fmt.Errorf("invalid name of a secret field %.80q: use one without spaces or quotes that is not a field of Sluice's own", name)
		}
	}
	return spec, nil
}

// reservedFields would hide this setting itself, or the names of others.
var reservedFields = []string{"name", "names", "rules", "panels", "severity", "revision"}

// SecretFieldSettings describes the document, which is read on demand.
func SecretFieldSettings() settings.Kind {
	return settings.Kind{Name: secretFieldsKind, Max: 1, BytesMax: secretFieldsBytesMax, Check: func(texts map[string]string, name string) error {
		_, err := parseSecretFields(texts[name])
		return err
	}}
}

// SecretFieldsOf returns the names that a cluster declares secret.
func SecretFieldsOf(st *meta.State) redact.Fields {
	spec, _ := parseSecretFields(st.Settings[secretFieldsKind].Texts[secretFieldsKind]) // validated before it was stored
	return spec.Names
}

// SecretFields returns the names of the fields that the cluster declares secret. It does not block.
func (d Declared) SecretFields() []string { return SecretFieldsOf(d.Meta.State()) }

// secretFields includes the names of the request, whose differences must not show a value that it declares secret.
func (d Declared) secretFields() redact.Fields {
	fields := SecretFieldsOf(d.Meta.State())
	for _, setting := range d.request.Settings {
		if setting.Kind == secretFieldsKind {
			spec, _ := parseSecretFields(string(setting.Spec)) // apply reports the error
			fields = append(fields, spec.Names...)
		}
	}
	return fields
}

func (d Declared) secretFieldsKind() *apply.Kind {
	store := singleDocument(d, secretFieldsKind, parseSecretFields)
	store.Review = func(_ context.Context, _ string, before, after secretFieldsSpec) (review apply.Review, _ error) {
		if i := slices.IndexFunc(before.Names, func(name string) bool { return !redact.Fields(after.Names).Declares(name) }); i >= 0 {
			review.Risk = "viewers and exports would show the values of " + before.Names[i]
		}
		return review, nil
	}
	return apply.Define(v1.SettingKind{Name: secretFieldsKind, Role: rbac.Admin, Single: true}, store)
}
