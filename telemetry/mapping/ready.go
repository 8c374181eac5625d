package mapping

import (
	"embed"
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/nearest"
)

//go:embed ready/*.yaml
var files embed.FS

// ReadyNames lists the maps that come with the program.
func ReadyNames() []string {
	entries, _ := files.ReadDir("ready") // embedded: it is there
	var names []string
	for _, e := range entries {
		names = append(names, strings.TrimSuffix(e.Name(), ".yaml"))
	}
	return names
}

// Ready is the text of a map that comes with the program.
func Ready(name string) (string, error) {
	text, err := files.ReadFile("ready/" + name + ".yaml")
	if err != nil {
		return "", fmt.Errorf("unknown built-in mapping %s (did you mean %s?); available: %s", name,
			nearest.Name(name, slices.Values(ReadyNames())), strings.Join(ReadyNames(), ", "))
	}
	return string(text), nil
}
