package node

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/nearest"
)

// envPrefix begins every variable that overrides a key of the file.
const envPrefix = "SLUICE_"

// overlayEnv applies SLUICE_* variables. The names are derived from the keys of
// the file; one that matches no key is an error, so that a typo is not silent.
func overlayEnv(cfg *Config, environ []string) error {
	names := map[string]setting{}
	for key, value := range valuesOf(cfg) {
		names[envPrefix+strings.ToUpper(strings.ReplaceAll(key, ".", "_"))] = value
	}
	var errs []error
	environ, _ = withoutServices(environ)
	for _, variable := range environ {
		name, text, ok := strings.Cut(variable, "=")
		if !ok || !strings.HasPrefix(name, envPrefix) || slices.Contains(notConfig, name) {
			continue
		}
		if value, known := names[name]; !known {
			errs = append(errs, fmt.Errorf("environment variable %s matches no configuration key: the closest is %s; sluice config print lists the keys", name, nearest.Name(name, maps.Keys(names))))
		} else if err := setValue(value.Value, text); err != nil {
			errs = append(errs, fmt.Errorf("environment variable %s: %w", name, err))
		}
	}
	return errors.Join(errs...)
}

// overlaySet applies key=value settings of the command line.
func overlaySet(cfg *Config, set []string) error {
	values := valuesOf(cfg)
	for _, s := range set {
		key, text, ok := strings.Cut(s, "=")
		if !ok || strings.ContainsAny(key, ":/@ ") { // it may be a URL with a password: do not repeat it
			return errors.New("--set needs KEY=VALUE, for example mqtt.listen=127.0.0.1:1883")
		}
		value, known := values[key]
		if !known {
			return fmt.Errorf("--set %s: unknown configuration key, the closest is %s; sluice config print lists the keys", key, nearest.Name(key, maps.Keys(values)))
		}
		if err := setValue(value.Value, text); err != nil {
			return fmt.Errorf("--set %s: %w", key, err)
		}
	}
	return nil
}

// notConfig lists variables with our prefix that are not keys of the file.
var notConfig = []string{
	"SLUICE_API", "SLUICE_API_CA", "SLUICE_API_CERT", "SLUICE_API_KEY", "SLUICE_TOKEN", "SLUICE_JOIN", "SLUICE_HELP", "SLUICE_BACKUP_KEY",
	"SLUICE_API_NODES", "SLUICE_TOKEN_FILE",
	"SLUICE_DATA", "SLUICE_TOOLS", "SLUICE_WORK", "SLUICE_NEED_KUBELETS", // of the tests, whose nodes inherit them
}

// setting is a value of a configuration, to be read and set.
type setting struct {
	reflect.Value
	tag reflect.StructTag
}

// valuesOf lists the settings of a configuration by their dotted keys.
func valuesOf(cfg *Config) map[string]setting {
	values := map[string]setting{}
	var add func(group reflect.Value, prefix string)
	add = func(group reflect.Value, prefix string) {
		for f, v := range group.Fields() {
			if !f.IsExported() {
				continue
			}
			if key := prefix + f.Tag.Get("yaml"); v.Kind() == reflect.Struct {
				add(v, key+".")
			} else {
				values[key] = setting{v, f.Tag}
			}
		}
	}
	add(reflect.ValueOf(cfg).Elem(), "")
	return values
}
