package inventory

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/bom"
)

// beside are the ends of files that lie beside the lists, as a rule.
var beside = []string{".sh", ".ps1", ".md", ".pem", ".crt", ".key", ".part", ".py"}

// Read reads a file, or all files in a directory and those below it. The error has a line for each that cannot be read,
// and says how it is saved again.
func Read(path string) (*Inventory, error) {
	inv := newInventory()
	var errs []error
	files := 0
	err := filepath.WalkDir(path, func(name string, d fs.DirEntry, err error) error {
		base := filepath.Base(name)
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != path && strings.HasPrefix(base, "."):
			return filepath.SkipDir
		case d.IsDir(), strings.HasPrefix(base, "."), slices.Contains(beside, strings.ToLower(filepath.Ext(base))):
			return nil
		}
		files++
		b, err := os.ReadFile(name)
		if err == nil {
			err = inv.file(name, b)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", name, err))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if files == 0 {
		return nil, fmt.Errorf("%s contains no exported lists: sluice aws script prints the export commands", path)
	}
	errs = append(errs, inv.unfinished()...)
	return inv, errors.Join(errs...)
}

// file reads the lists in one file; they may stand one behind another.
func (inv *Inventory) file(name string, b []byte) error {
	text, err := io.ReadAll(bom.NewReader(bytes.NewReader(b), nil))
	if invalid, ok := errors.AsType[*bom.InvalidError](err); ok {
		return fmt.Errorf("line %d is not UTF-8: save the file as UTF-8", invalid.Line)
	} else if err != nil {
		return err
	}
	if err := otherForm(text); err != nil {
		return err
	}
	dec := json.NewDecoder(bytes.NewReader(text))
	for n := 0; ; n++ {
		var raw json.RawMessage
		switch err := dec.Decode(&raw); {
		case errors.Is(err, io.EOF) && n > 0:
			return nil
		case errors.Is(err, io.EOF):
			return errors.New("the file is empty: the command that wrote it failed, run it again")
		case err != nil:
			return fmt.Errorf("invalid or truncated JSON at byte %d: export the list again: %w", dec.InputOffset(), err)
		}
		if err := inv.document(about{name}, raw); err != nil {
			return err
		}
	}
}

var yamlKey = regexp.MustCompile(`(?m)^(- )?[A-Za-z]+:( |$)`)

// otherForm names the other forms that the tool writes.
func otherForm(text []byte) error {
	text = bytes.TrimSpace(text)
	if len(text) == 0 || text[0] == '{' || text[0] == '[' {
		return nil
	}
	line, _, _ := bytes.Cut(text, []byte("\n"))
	form := "not JSON"
	switch {
	case bytes.HasPrefix(text, []byte("---")) && bytes.ContainsAny(text, "|+"):
		form = "a table"
	case yamlKey.Match(line):
		form = "YAML"
	case bytes.Contains(line, []byte("\t")):
		form = "AWS CLI text output"
	case bytes.Contains(line, []byte("An error occurred")), bytes.Contains(line, []byte("Unable to locate credentials")):
		return fmt.Errorf("the AWS CLI failed: %.200s", line)
	}
	return fmt.Errorf("this is %s (%.40q): save it again with --output json", form, line)
}

// about is the file of a document, whose name may say what that is about.
type about struct{ path string }

var commandNames = regexp.MustCompile(`^(list|get|describe)?-?(thing-principals(-v2)?|principal-things|things-in-thing-group|attached-policies|targets-for-policy|thing-groups-for-thing|principals|targets|groups?|policy|thing)[-_.=]`)

// subject is the name at the end of that of the file.
func (a about) subject() string {
	base := filepath.Base(a.path)
	for _, ext := range []string{".json", ".txt", ".out"} {
		base = strings.TrimSuffix(base, ext)
	}
	return commandNames.ReplaceAllString(base, "")
}

func (a about) from(command string) bool {
	return strings.Contains(filepath.Base(filepath.Dir(a.path))+"/"+filepath.Base(a.path), command)
}
