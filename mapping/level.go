package mapping

import (
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/feature"
)

func (m *Mapper) level() uint32 {
	if m.Level == nil {
		return feature.Latest
	}
	return m.Level()
}

// CheckOne is like the function CheckOne, but also rejects rules that need a higher feature level. A node of the previous
// release would ignore the whole mapping, and acknowledge its messages without storing them.
func (m *Mapper) CheckOne(texts map[string]string, name string) error {
	if err := CheckOne(texts, name); err != nil {
		return err
	}
	rules, commands, _ := parseAll(name, texts[name]) // checked above
	if len(commands) > 0 {
		return feature.Require(m.level(), feature.Version12, fmt.Sprintf("commands (mapping %s, line %d)", name, commands[0].line))
	}
	for _, r := range rules {
		if r.listBy != nil {
			return feature.Require(m.level(), feature.Version12, fmt.Sprintf("list_by (mapping %s, line %d)", name, r.line))
		}
	}
	for _, r := range rules {
		if r.needsVersion11 != "" {
			return feature.Require(m.level(), feature.Version11, fmt.Sprintf("%s (mapping %s, line %d)", r.needsVersion11, name, r.line))
		}
	}
	for _, r := range rules {
		if r.needsUplinks != "" {
			return feature.Require(m.level(), feature.Uplinks, fmt.Sprintf("%s (mapping %s, line %d)", r.needsUplinks, name, r.line))
		}
	}
	for _, r := range rules {
		if r.needsMarks != "" {
			return feature.Require(m.level(), feature.Marks, fmt.Sprintf("%s (mapping %s, line %d)", r.needsMarks, name, r.line))
		}
	}
	return nil
}
