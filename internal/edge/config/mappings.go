package config

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// loadMappings fills MappingTexts. A file's mapping is named after the file, without the extension.
func (c *Config) loadMappings(file func(path string) (string, error)) (errs edge.FieldErrors) {
	c.MappingTexts = map[string]string{}
	for i, entry := range c.Mappings {
		path, name, read := fmt.Sprintf("[%d]", i), entry, mapping.Ready
		if strings.ContainsAny(entry, "./") {
			name, read = strings.TrimSuffix(filepath.Base(entry), filepath.Ext(entry)), file
		}
		if _, ok := c.MappingTexts[name]; ok {
			errs.Addf(path, "a mapping named %s is already listed", name)
			continue
		}
		text, err := read(entry)
		if err == nil {
			c.MappingTexts[name] = text
			err = mapping.CheckOne(c.MappingTexts, name)
		}
		if err != nil {
			for cause := range strings.SplitSeq(err.Error(), "\n") {
				errs.Addf(path, "%s", cause)
			}
		}
	}
	return errs
}

// readFile reads a file, relative to the source, and adds it to Files.
func (s Source) readFile(path string) (text string, err error) {
	full := path
	if !filepath.IsAbs(path) {
		full = filepath.Join(filepath.Dir(s.Name), path)
	}
	s.Files[path], err = readText(full)
	return s.Files[path], err
}

// knownFile keeps an overlay from reading other files of the gateway, pieces of which would appear in errors.
func (s Source) knownFile(path string) (string, error) {
	text, ok := s.Files[path]
	if !ok {
		return "", fmt.Errorf("the file %s is not listed in the local configuration: add the mapping to the cluster instead", path)
	}
	return text, nil
}
