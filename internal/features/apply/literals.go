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
// That is so if the stored setting has it as text.
func (r *resolver) isLiteral(reference string, stored json.RawMessage) bool {
	env := variableOf(reference)
	if exportedVariable.MatchString(env) || !bytes.Contains(stored, []byte(reference)) {
		return false
	}
	warning := fmt.Sprintf("%.200s is not expanded, because the stored setting has it as text; "+
		"to insert a secret, end the name of its variable in _SECRET_1", reference)
	if r.values["env:"+env] != "" && len(r.warnings) < mistakesMax && !slices.Contains(r.warnings, warning) {
		r.warnings = append(r.warnings, warning)
	}
	return true
}
