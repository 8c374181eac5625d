package provision

import (
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/redact"
)

// DeclaredSecrets returns the values of a template that only administrators may read: the URL of the hook, any part of which can
// be a key, and constants below a name that denotes a secret or is among fields. An unreadable template is secret as a whole.
func DeclaredSecrets(text string, fields redact.Fields) []string {
	root, err := decode(text)
	if body, ok := root["templateBody"].(string); ok {
		root, err = decode(body)
	}
	if err != nil {
		return []string{text}
	}
	return appendSecrets(nil, root, false, fields)
}

func appendSecrets(list []string, node any, secret bool, fields redact.Fields) []string {
	switch v := node.(type) {
	case nil, bool:
	case map[string]any:
		for key, inner := range v {
			inherits := secret && !isKeyword(key)
			list = appendSecrets(list, inner, inherits || key == "Hook" || redact.SensitiveKey(key) || fields.Declares(key), fields)
		}
	case []any:
		for _, inner := range v {
			list = appendSecrets(list, inner, secret, fields)
		}
	default:
		if secret {
			list = append(list, fmt.Sprint(v))
		}
	}
	return list
}

// isKeyword reports whether a key of the template language holds names instead of values.
func isKeyword(key string) bool {
	return key == "Type" || key == "Ref" || key == "Description" || key == "Fn::FindInMap"
}
