package dashboard

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// Kind is the kind of settings.
const Kind = "dashboards"

// Every node keeps all dashboards in memory: 6.4 MiB at most.
const (
	Max      = 100
	BytesMax = 64 << 10

	panelsMax          = 24 // each runs a query when the page opens
	titleCharactersMax = 100
	nameBytesMax       = 64
)

// Encode returns the document of a dashboard.
func Encode(d *v1.Dashboard) (string, error) {
	text, err := json.Marshal(d)
	return string(text), err
}

// Decode reads a document.
func Decode(name, text string) (d v1.Dashboard, err error) {
	if err := json.Unmarshal([]byte(text), &d); err != nil {
		return d, fmt.Errorf("decode dashboard %q: %w", name, err)
	}
	if d.Name = name; d.Panels == nil {
		d.Panels = []v1.Panel{}
	}
	return d, nil
}

// CheckName validates the name of a dashboard.
func CheckName(name string) error {
	invalid := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !unicode.IsMark(r) && !strings.ContainsRune(" _-", r)
	}
	if name == "" || len(name) > nameBytesMax || name != strings.TrimSpace(name) || strings.ContainsFunc(name, invalid) {
		return fmt.Errorf("invalid dashboard name %.80q: use 1 to %d bytes of letters, digits, _, - and inner spaces", name, nameBytesMax)
	}
	return nil
}

// Check validates one document, as settings.Kind requires.
func Check(texts map[string]string, name string) error {
	if err := CheckName(name); err != nil {
		return err
	}
	d, err := Decode(name, texts[name])
	if err != nil {
		return err
	}
	if len(d.Panels) > panelsMax {
		return fmt.Errorf("dashboard %q has %d panels, the limit is %d: use another dashboard", name, len(d.Panels), panelsMax)
	}
	for i := range d.Panels {
		if err := errors.Join(checkTitle(d.Panels[i].Title), CheckQuery(&d.Panels[i])); err != nil {
			return fmt.Errorf("panel %d: %w", i+1, err)
		}
	}
	return checkVariables(&d)
}

func checkTitle(title string) error {
	if strings.TrimSpace(title) == "" || utf8.RuneCountInString(title) > titleCharactersMax || strings.ContainsFunc(title, unicode.IsControl) {
		return fmt.Errorf("invalid title %.120q: use 1 to %d printable characters", title, titleCharactersMax)
	}
	return nil
}
