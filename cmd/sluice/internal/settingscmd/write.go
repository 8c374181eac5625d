package settingscmd

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/yamljson"
)

// diffLinesMax keeps a large group from hiding the other changes.
const diffLinesMax = 200

// marshal returns a setting as a YAML document, with its fields in the order of the API.
func marshal(id v1.SettingID, spec json.RawMessage) ([]byte, error) {
	if spec == nil {
		return nil, nil
	}
	text, err := json.Marshal(v1.Setting{SettingID: id, Spec: spec})
	if err != nil {
		return nil, err
	}
	return yamljson.Marshal(text)
}

// Print writes a setting in the form that sluice apply reads.
func Print(w io.Writer, id v1.SettingID, spec any) error {
	text, err := json.Marshal(spec)
	if err == nil {
		text, err = marshal(id, text)
	}
	if err == nil {
		_, err = w.Write(text)
	}
	return err
}

func printDiff(w io.Writer, c *v1.SettingChange) error {
	before, err := marshal(c.SettingID, c.Before)
	if err != nil {
		return err
	}
	after, err := marshal(c.SettingID, c.After)
	lines := yamljson.Diff(before, after)
	for _, line := range lines[:min(len(lines), diffLinesMax)] {
		fmt.Fprint(w, "  ", line)
	}
	if rest := lines[min(len(lines), diffLinesMax):]; len(rest) > 0 {
		text := "\n" + strings.Join(rest, "")
		fmt.Fprintf(w, "  ... and %d added and %d removed lines; --json has all\n", strings.Count(text, "\n+"), strings.Count(text, "\n-"))
	}
	return err
}
