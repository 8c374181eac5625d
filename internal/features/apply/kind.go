package apply

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/lib/redact"
)

// SingleName is the name of the only setting of a single kind.
const SingleName = "default"

// Store has the operations of a kind whose spec is a T. They run in a settings.Transaction.
type Store[T any] struct {
	// Read returns all specs by name, with their secrets.
	Read   func(context.Context) (map[string]T, error)
	Set    func(ctx context.Context, name string, spec T) error
	Delete func(ctx context.Context, name string) error
	// Review is optional, and sees the final state. A setting that does not exist is the zero value.
	Review func(ctx context.Context, name string, before, after T) (Review, error)
	// Embedded is optional. It returns the secrets of a text that package redact cannot recognize.
	Embedded func(text string) []string
	// Rename moves a setting with its state. It is nil for a kind without state.
	Rename func(ctx context.Context, from, to string) error
	// Renaming is set if a Rename can take several requests. It reports whether one has begun, so that both names exist.
	Renaming func(ctx context.Context, from, to string) bool
	// Selectors are the paths of fields that select everything when they are absent, and so must not be empty. * is any element.
	Selectors []string
	// Holders is set if several owners can share a setting, and returns them by name. Set and Delete then affect only the part of the
	// request's owner.
	Holders func(context.Context) (map[string][]string, error)
	// NeverPruned is for a setting that the cluster creates itself, and that files therefore lack.
	NeverPruned bool
	// Harmless are the fields that cannot send a secret field to another server. An edit of any other needs the secrets again.
	Harmless []string
}

// Review lists the consequences of a change.
type Review struct {
	Warnings []string
	Risk     string // if not empty, the change requires confirmation
}

// Kind is a Store whose specs are JSON.
type Kind struct {
	v1.SettingKind
	spec  reflect.Type
	store Store[json.RawMessage]

	secretFields redact.Fields
}

// Define describes a kind of setting.
func Define[T any](info v1.SettingKind, s Store[T]) *Kind {
	k := &Kind{SettingKind: info, spec: reflect.TypeFor[T]()}
	k.Text, k.ReadRole = k.spec.Kind() == reflect.String, cmp.Or(k.ReadRole, rbac.Viewer)
	k.Fields = fieldsOf(k.spec)
	typed := func(text json.RawMessage) (spec T) {
		_ = json.Unmarshal(text, &spec) // it is absent, or has passed conform
		return spec
	}
	k.store = Store[json.RawMessage]{
		Read: func(ctx context.Context) (map[string]json.RawMessage, error) {
			specs, err := s.Read(ctx)
			texts := map[string]json.RawMessage{}
			for name, spec := range specs {
				texts[name] = encode(spec)
			}
			return texts, err
		},
		Set: func(ctx context.Context, name string, spec json.RawMessage) error {
			return s.Set(ctx, name, typed(spec))
		},
		Delete:      s.Delete,
		Embedded:    s.Embedded,
		Rename:      s.Rename,
		Renaming:    s.Renaming,
		Selectors:   s.Selectors,
		Holders:     s.Holders,
		NeverPruned: s.NeverPruned,
		Harmless:    s.Harmless,
		Review: func(ctx context.Context, name string, before, after json.RawMessage) (Review, error) {
			if s.Review == nil {
				return Review{}, nil
			}
			return s.Review(ctx, name, typed(before), typed(after))
		},
	}
	return k
}

// fieldsOf describes the fields of a spec by their tags.
func fieldsOf(spec reflect.Type) (fields []v1.SettingField) {
	if spec.Kind() != reflect.Struct {
		return nil
	}
	for _, f := range reflect.VisibleFields(spec) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name != "" && name != "-" {
			description := cmp.Or(f.Tag.Get("doc"), strings.ReplaceAll(f.Tag.Get("enum"), ",", ", "))
			fields = append(fields, v1.SettingField{Name: name, Description: description})
		}
	}
	return fields
}

// Kinds are in the order in which they are applied: a kind follows those that it refers to.
type Kinds []*Kind

// WithSecretFields declares further names of secrets in all kinds.
func (all Kinds) WithSecretFields(fields redact.Fields) Kinds {
	for _, k := range all {
		k.secretFields = fields
	}
	return all
}

func (all Kinds) find(name string) (*Kind, error) {
	var names []string
	for _, k := range all {
		if k.Name == name {
			return k, nil
		}
		names = append(names, k.Name)
	}
	return nil, fmt.Errorf("unknown kind %.80q: remove the setting, or use %s", name, strings.Join(names, ", "))
}

// Specs returns the settings of a kind by name, with their secrets.
func (all Kinds) Specs(ctx context.Context, kind string) (map[string]json.RawMessage, error) {
	k, err := all.find(kind)
	if err != nil {
		return nil, err
	}
	return k.store.Read(ctx)
}

// Export returns the settings of a kind by name.
func (all Kinds) Export(ctx context.Context, kind string) (list []v1.Setting, _ error) {
	k, err := all.find(kind)
	if err != nil {
		return nil, refusal{err, v1.ErrNotFound}
	}
	specs, err := k.store.Read(ctx)
	for _, name := range slices.Sorted(maps.Keys(specs)) {
		list = append(list, v1.Setting{SettingID: v1.SettingID{Kind: kind, Name: name}, Spec: k.mask(name, specs[name])})
	}
	return list, err
}

// encode keeps <, > and &, because devices receive the payloads of rules as they are stored.
func encode(value any) json.RawMessage {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(value) // specs come from JSON
	return bytes.TrimSpace(b.Bytes())
}

// decode keeps the digits of numbers, and returns nil for an absent value.
func decode(text json.RawMessage) (value any) {
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	_ = dec.Decode(&value) // the syntax was checked with the request
	return value
}

func equal(a, b json.RawMessage) bool {
	return bytes.Equal(a, b) || reflect.DeepEqual(decode(a), decode(b))
}
