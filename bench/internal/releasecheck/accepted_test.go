package releasecheck

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// parseEntry returns the lines of an accepted difference.
func parseEntry(text string) (string, error) {
	first, lines, _ := strings.Cut(text, "\n")
	kind, reason, _ := strings.Cut(first, ":")
	switch {
	case kind != "addition" && kind != "correction":
		return "", fmt.Errorf("%q is neither an addition nor a correction", first)
	case len(strings.Fields(reason)) < 2:
		return "", errors.New("the reason is missing")
	case lines == "":
		return "", errors.New("the difference is missing")
	}
	for line := range strings.Lines(lines) {
		if kind == "addition" && !strings.HasPrefix(line, "+ ") {
			return "", fmt.Errorf("an addition cannot remove or reorder output: %s", line)
		}
	}
	return lines, nil
}

// acceptedDifferences returns the entries of a file by step. The file may be missing.
func acceptedDifferences(t *testing.T, file string) map[string]string {
	if _, err := os.Stat(file); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	_, entries := readSections(t, file)
	accepted := map[string]string{}
	for _, entry := range entries {
		lines, err := parseEntry(entry.text)
		if err != nil {
			t.Errorf("%s: %s: %v", file, entry.name, err)
		}
		accepted[entry.name] = lines
	}
	return accepted
}

func TestOnlyAdditionsAndCorrectionsAreAccepted(t *testing.T) {
	for text, valid := range map[string]bool{
		"addition: a new topic\n+ a":                            true,
		"correction: the total was doubled\n- 24\n+ 12":         true,
		"note: see the upgrade notes\n- 12\n+ 24":               false,
		"addition: phases count too\n- 12\n+ 24":                false,
		"addition: a new order\nthe order of the lines differs": false,
		"correction: REASON\n- 24\n+ 12":                        false,
		"correction: the total was doubled":                     false,
	} {
		if _, err := parseEntry(text); (err == nil) != valid {
			t.Errorf("%q: got %v, want valid: %t", text, err, valid)
		}
	}
	files, err := filepath.Glob("testdata/differences/*.txt")
	must(t, err)
	for _, file := range files {
		acceptedDifferences(t, file)
	}
}
