package mapping

import (
	"embed"
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/nearest"
)

//go:embed ready/*.yaml ready/1.0/*.yaml
var files embed.FS

// ReadyNames lists the maps that come with the program.
func ReadyNames() []string {
	entries, _ := files.ReadDir("ready") // embedded: it is there
	var names []string
	for _, e := range entries {
		if !e.IsDir() {
			names = append(names, strings.TrimSuffix(e.Name(), ".yaml"))
		}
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

// ReadyAt is like Ready, but returns the text of an earlier version if a cluster at the feature level would reject the current one.
func ReadyAt(name string, level uint32) (string, error) {
	if text, err := files.ReadFile("ready/1.0/" + name + ".yaml"); err == nil && level < feature.Version11 {
		return string(text), nil
	}
	text, err := Ready(name)
	if level < feature.Version12 {
		text, _, _ = strings.Cut(text, commandsHeading)
	}
	return text, err
}
