package managed

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/edge/config"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/manifest"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// Settings is everything that configures the agent.
type Settings struct {
	Config    config.Config
	Devices   edgeproto.Devices // nil until the cluster has sent them
	Mappings  map[string]string // the cluster's and the local ones, by name
	Analytics edgeproto.Analytics
	// Outdated is set if Config has an earlier version of the local file, whose write permissions no longer apply.
	Outdated bool

	conflicts []string // local mappings that were left out
}

// build reads and validates a combination of versions. changing is the part that gets a new version, if any.
func (m *Manager) build(versions manifest.Digests, changing manifest.Part) (s Settings, err error) {
	parts := map[manifest.Part]manifest.Files{}
	for part, digest := range versions {
		if parts[part], err = m.store.files(digest); err != nil {
			return s, err
		}
	}
	var file config.Source
	if err := json.Unmarshal([]byte(parts[localFile][manifest.Main]), &file); err != nil {
		return s, fmt.Errorf("decode the stored configuration: %w", err)
	}
	if s.Config, err = config.Parse(file, config.Source{Name: manifest.ConfigName, Text: parts[manifest.Config][manifest.Main]}); err != nil {
		return s, err
	}
	if skipped := m.state.Histories[manifest.Config]; versions[manifest.Config] == "" && changing != manifest.Config && skipped.through("") == nil {
		// The overlay passed its trial but cannot be started now. The site must keep its connection and its backlog.
		overlay, _ := m.store.files(skipped[0].Digest) // a damaged one is empty
		if c, err := config.Parse(file, config.Source{Text: overlay[manifest.Main]}); err == nil {
			s.Config.Uplink, s.Config.Queue = c.Uplink, c.Queue
		}
	}
	if list, ok := parts[manifest.Devices][manifest.Main]; ok {
		s.Devices = strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
	}
	if s.Analytics, err = manifest.JoinAnalytics(parts[manifest.Analytics]); err != nil {
		return s, err
	}
	if m.running != nil && versions[manifest.Mappings] == m.running[manifest.Mappings] && maps.Equal(s.Config.MappingTexts, m.settings.Config.MappingTexts) {
		s.Mappings, s.conflicts = m.settings.Mappings, m.settings.conflicts
		return s, nil
	}
	err = s.mergeMappings(parts[manifest.Mappings])
	return s, err
}

// mergeMappings gives the cluster's mappings precedence over local ones with the same name or topics.
func (s *Settings) mergeMappings(remote map[string]string) error {
	s.Mappings = map[string]string{}
	maps.Copy(s.Mappings, remote)
	for _, name := range slices.Sorted(maps.Keys(s.Config.MappingTexts)) {
		text := s.Config.MappingTexts[name]
		if other, ok := remote[name]; ok {
			if other != text {
				s.conflicts = append(s.conflicts, "local mapping "+name+" is not used: the cluster has one of the same name")
			}
			continue
		}
		s.Mappings[name] = text
		if err := mapping.CheckOne(s.Mappings, name); err != nil {
			delete(s.Mappings, name)
			s.conflicts = append(s.conflicts, "local mapping "+name+" is not used: "+firstLine(err.Error()))
		}
	}
	return mapping.Check(remote)
}

// modelsDigest identifies the model files, or is "" without any.
func (s *Settings) modelsDigest() (digest string) {
	for _, model := range s.Analytics.Models {
		digest = manifest.Digest(digest + string(model.File))
	}
	return digest
}

// readFile reads and validates the local configuration.
func (m *Manager) readFile() (manifest.Files, error) {
	source, err := config.Read(m.deps.File)
	if err != nil {
		return nil, err
	}
	encoded, err := json.Marshal(source)
	return manifest.Single(string(encoded)), err
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}
