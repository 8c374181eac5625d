package scoring

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	notInInput     = regexp.MustCompile(`[^\pL\pN_+]`)
	exportedWindow = regexp.MustCompile(`^(.+)_([a-z]+)_(\d+)$`)
)

// exportedName returns the name that skl2onnx gives to the input for a column.
func exportedName(column string) string {
	if strings.IndexAny(column, "0123456789") == 0 {
		column = "_" + column
	}
	return notInInput.ReplaceAllString(column, "_")
}

// MayBeRenamed reports whether the features are the names of the graph's inputs, and some may differ from the columns that
// the model was trained on: skl2onnx exports "motor.amps:mean:30" as "motor_amps_mean_30".
func (m *Model) MayBeRenamed() bool {
	return m.namedByInputs && slices.ContainsFunc(m.Spec.Features, func(name string) bool { return strings.Contains(name, "_") })
}

// RestoreNames returns the feature for each input name, given the sensors that exist. Names that match no sensor, or several,
// are kept and also listed in unmatched.
func RestoreNames(inputs, sensors []string) (features, unmatched []string) {
	matches := map[string][]string{}
	for _, sensor := range sensors {
		name := exportedName(sensor)
		matches[name] = append(matches[name], sensor)
	}
	for _, sensor := range sensors {
		matches[sensor] = []string{sensor}
	}
	for _, name := range inputs {
		found, window := matches[name], ""
		if m := exportedWindow.FindStringSubmatch(name); found == nil && m != nil && functions[m[2]] != nil {
			found, window = matches[m[1]], ":"+m[2]+":"+m[3]
		}
		if len(found) == 1 {
			features = append(features, found[0]+window)
		} else {
			features, unmatched = append(features, name), append(unmatched, name)
		}
	}
	return features, unmatched
}

// defaultOutputs derives valid names from the graph's columns. Where that fails, as for the classes "<5" and ">5", the name is
// output_POSITION.
func defaultOutputs(columns []string) (names []string) {
	for i, column := range columns {
		name := strings.Trim(notInOutput.ReplaceAllString(column, "_"), "_")
		if !validOutput(name) || slices.Contains(names, name) {
			name = "output_" + strconv.Itoa(i)
		}
		names = append(names, name)
	}
	return names
}

func validOutput(name string) bool {
	return name != "" && len(name) <= outputBytesMax && !notInOutput.MatchString(name)
}
