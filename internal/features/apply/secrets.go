package apply

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/redact"
)

var (
	plainName      = regexp.MustCompile(`^[a-z0-9-]+$`)
	notInVariables = regexp.MustCompile(`[^A-Z0-9]`)
	// numberReference is a text that stands for a secret JSON number.
	numberReference = regexp.MustCompile(`^\$\{env:[A-Za-z_]\w*_SECRET_\d+` + numberSuffix + `\}$`)
)

const numberSuffix = "_NUMBER"

// variable names the environment variable of an exported secret. A checksum separates the names a-b, a.b and A-B.
func variable(kind, name, field string) map[string]string {
	if !plainName.MatchString(name) {
		name = fmt.Sprintf("%s_%08x", name, crc32.ChecksumIEEE([]byte(name)))
	}
	return map[string]string{"env": notInVariables.ReplaceAllString(strings.ToUpper(kind+"_"+name+"_"+field), "_")}
}

// mask replaces the secrets of a stored spec with references.
func (k *Kind) mask(name string, spec json.RawMessage) json.RawMessage {
	masked, _ := k.maskEmbedded(name, k.maskFields(name, spec))
	return masked
}

// maskEmbedded replaces the secrets within texts, and returns them by variable.
func (k *Kind) maskEmbedded(name string, spec json.RawMessage) (json.RawMessage, map[string]string) {
	secrets := map[string]string{}
	referAs := func(suffix string) func(string) string {
		return func(secret string) string {
			env := variable(k.Name, name, fmt.Sprint("secret_", len(secrets)+1))["env"] + suffix
			secrets[env] = secret
			return "${env:" + env + "}"
		}
	}
	refer := referAs("")
	value := decode(spec)
	if text, ok := value.(string); ok && k.store.Embedded != nil {
		value = k.secretFields.Text(text, k.store.Embedded(text), refer)
	} else {
		value = k.secretFields.Value(value, refer, referAs(numberSuffix))
	}
	if len(secrets) == 0 {
		return spec, nil
	}
	return encode(value), secrets
}

func (k *Kind) embedded(name string, spec json.RawMessage) map[string]string {
	_, secrets := k.maskEmbedded(name, k.maskFields(name, spec))
	return secrets
}

func (k *Kind) maskFields(name string, spec json.RawMessage) json.RawMessage {
	if len(k.Secrets) == 0 || spec == nil {
		return spec
	}
	object, _ := decode(spec).(map[string]any)
	for _, field := range k.Secrets {
		switch value := object[field].(type) {
		case nil:
		case map[string]any:
			for key := range value {
				value[key] = variable(k.Name, name, field+"_"+key)
			}
		default:
			object[field] = variable(k.Name, name, field)
		}
	}
	return encode(object)
}

func (k *Kind) changedSecrets(name string, before, after json.RawMessage) []string {
	if before == nil || after == nil {
		return nil
	}
	a, _ := decode(before).(map[string]any)
	b, _ := decode(after).(map[string]any)
	changed := slices.DeleteFunc(slices.Clone(k.Secrets), func(field string) bool { return reflect.DeepEqual(a[field], b[field]) })
	old := k.embedded(name, before)
	next := k.embedded(name, after)
	for _, env := range slices.Sorted(maps.Keys(next)) {
		if old[env] != next[env] {
			changed = append(changed, env)
		}
	}
	return changed
}

// resolver replaces the references of one spec with their values.
type resolver struct {
	values map[string]string
	// missing is a reference without a value, for which the stored secret was used. The setting must then stay as it is,
	// or the secret could be sent to another server.
	missing error
	// borrowed says that a text has a stored secret, which a validation error could quote.
	borrowed bool
	// blind replaces missing values with placeholders instead of stored secrets.
	blind bool
	// literalReferences expands only the variables of exports.
	// warnings name the references that were not expanded.
	warnings []string
	// edit is v1.ApplyRequest.Edit.
	edit bool
	// kept has the stored secrets that texts have borrowed, by variable. keptFields has the paths of the fields that did.
	kept       map[string]string
	keptFields []string
}

// unset reports a variable without a value. An edit has no environment.
func (r *resolver) unset(path, variable string) error {
	if r.edit {
		return Invalid(path, "the secret %.200s needs a value", variable)
	}
	return Invalid(path, "the environment variable %.200s is not set", variable)
}

// texts resolves the references within the texts of a spec.
func (r *resolver) texts(spec any, before json.RawMessage, stored func() map[string]string) (_ any, err error) {
	r.kept = map[string]string{}
	r.keptFields = nil
	resolve := func(reference string) string {
		env := variableOf(reference)
		if secret := r.values["env:"+env]; secret != "" {
			return secret
		}
		r.missing = r.unset("spec", env)
		if r.blind {
			r.borrowed = true
			return reference
		}
		secret, found := stored()[env]
		if !found {
			err = r.missing
		}
		r.borrowed = true
		r.kept[env] = secret
		return secret
	}
	spec = redact.Leaves(spec, func(leaf any) any {
		reference, _ := leaf.(string)
		if !strings.HasSuffix(reference, numberSuffix+"}") || !numberReference.MatchString(reference) {
			return leaf
		}
		number := resolve(reference)
		switch _, valid := decode([]byte(number)).(json.Number); {
		case r.blind && number == reference:
			return json.Number("0")
		case (!valid || !json.Valid([]byte(number))) && err == nil:
			err = Invalid("spec", "the environment variable %.200s is not a number", variableOf(reference))
		}
		return json.Number(strings.TrimSpace(number))
	})
	spec = redact.Strings(spec, "", func(_, text string) string {
		if !strings.Contains(text, "${env:") {
			return text
		}
		literal := map[string]bool{}
		resolved := redact.Reference.ReplaceAllStringFunc(text, func(reference string) string {
			if _, known := literal[reference]; !known {
				literal[reference] = r.isLiteral(reference, before)
			}
			if literal[reference] {
				return reference
			}
			return resolve(reference)
		})
		if r.blind {
			return withPlaceholders(resolved, literal)
		}
		return resolved
	})
	return spec, err
}

func (r *resolver) fields(spec, stored any, names []string, path string) (err error) {
	object, _ := spec.(map[string]any)
	old, _ := stored.(map[string]any)
	for _, name := range names {
		if value, set := object[name]; set {
			if object[name], err = r.resolve(value, old[name], path+"."+name); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *resolver) resolve(value, stored any, path string) (any, error) {
	object, ok := value.(map[string]any)
	if !ok {
		return nil, Invalid(path, "%s must be a reference: use {env: NAME} or {file: PATH}, or {value: TEXT} if it is not secret", path)
	}
	if len(object) == 1 && object["value"] != nil {
		return object["value"], nil
	}
	for _, source := range []string{"env", "file"} {
		name, ok := object[source].(string)
		if !ok || len(object) > 1 {
			continue
		}
		if secret := r.values[source+":"+name]; secret != "" {
			return secret, nil
		}
		r.missing = r.unset(path, name)
		if source == "file" {
			r.missing = Invalid(path, "the file %.200s was not sent", name)
		}
		if r.blind {
			return placeholderFor(path), nil
		}
		if stored == nil {
			return nil, r.missing
		}
		r.keptFields = append(r.keptFields, strings.TrimPrefix(path, "spec."))
		return stored, nil
	}
	return object, r.fields(object, stored, slices.Sorted(maps.Keys(object)), path) // headers
}
