package apply

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/redact"
)

// exportedVariable matches the variables that maskEmbedded generates.
var exportedVariable = regexp.MustCompile(`_SECRET_\d+$`)

func variableOf(reference string) string { return redact.Reference.FindStringSubmatch(reference)[1] }

// isLiteral reports whether a reference within a text is meant for another reader, such as the device that gets a payload.
func (r *resolver) isLiteral(reference, text string, stored json.RawMessage) bool {
	env := variableOf(reference)
	switch {
	case exportedVariable.MatchString(env):
		return false
	case bytes.Contains(stored, []byte(reference)):
		if r.values["env:"+env] != "" {
			r.noteLiteral(reference, "the stored setting has it as text")
		}
		return true
	case !r.literalReferences || r.wasExpanded(text, stored):
		return false
	}
	r.noteLiteral(reference, "the cluster keeps literal_references of version 1.0")
	return true
}

// wasExpanded reports whether the stored setting has the text with its variables inserted, which a reference must not replace.
func (r *resolver) wasExpanded(text string, stored json.RawMessage) bool {
	if r.blind { // the result would confirm a guessed secret
		return false
	}
	complete := true
	expanded := redact.Reference.ReplaceAllStringFunc(text, func(reference string) string {
		value := r.values["env:"+variableOf(reference)]
		complete = complete && value != ""
		return value
	})
	return complete && bytes.Contains(stored, encode(expanded))
}

func (r *resolver) noteLiteral(reference, reason string) {
	text := fmt.Sprintf("%.200s is not expanded, because %s; to insert a secret, end the name of its variable in _SECRET_1", reference, reason)
	if len(r.warnings) < mistakesMax && !slices.Contains(r.warnings, text) {
		r.warnings = append(r.warnings, text)
	}
}
