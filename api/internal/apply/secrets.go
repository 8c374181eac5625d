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
)

var (
	plainName      = regexp.MustCompile(`^[a-z0-9-]+$`)
	notInVariables = regexp.MustCompile(`[^A-Z0-9]`)
)

// variable names the environment variable of an exported secret. A checksum separates the names a-b, a.b and A-B.
func variable(kind, name, field string) map[string]string {
	if !plainName.MatchString(name) {
		name = fmt.Sprintf("%s_%08x", name, crc32.ChecksumIEEE([]byte(name)))
	}
	return map[string]string{"env": notInVariables.ReplaceAllString(strings.ToUpper(kind+"_"+name+"_"+field), "_")}
}

// mask replaces the secrets of a stored spec with references.
func (k *Kind) mask(name string, spec json.RawMessage) json.RawMessage {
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

func (k *Kind) changedSecrets(before, after json.RawMessage) []string {
	if len(k.Secrets) == 0 || before == nil || after == nil {
		return nil
	}
	a, _ := decode(before).(map[string]any)
	b, _ := decode(after).(map[string]any)
	return slices.DeleteFunc(slices.Clone(k.Secrets), func(field string) bool { return reflect.DeepEqual(a[field], b[field]) })
}

// resolver replaces the references of one spec with their values.
type resolver struct {
	values map[string]string
	// missing is a reference without a value, for which the stored secret was used. The setting must then stay as it is,
	// or the secret could be sent to another server.
	missing error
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
	for source, problem := range map[string]string{"env": "the environment variable %.200s is not set", "file": "the file %.200s was not sent"} {
		name, ok := object[source].(string)
		if !ok || len(object) > 1 {
			continue
		}
		if secret := r.values[source+":"+name]; secret != "" {
			return secret, nil
		}
		if r.missing = Invalid(path, problem, name); stored == nil {
			return nil, r.missing
		}
		return stored, nil
	}
	return object, r.fields(object, stored, slices.Sorted(maps.Keys(object)), path) // headers
}
