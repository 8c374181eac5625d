package notify

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
)

// idOf returns the name of a receiver in the alert logs, which renaming does not change.
func (c *config) idOf(name string) string { return cmp.Or(c.origins[name], name) }

// idsOf returns sorted IDs.
func (c *config) idsOf(names []string) (ids []string) {
	for _, name := range names {
		ids = append(ids, c.idOf(name))
	}
	slices.Sort(ids)
	return ids
}

// receiverIDs returns the receivers that a shard should have; see namesIn.
func (s *Service) receiverIDs(current []string) []string {
	c := s.config()
	return c.idsOf(s.namesIn(c, current))
}

// firstRule returns the name that the rule of an alert had when it opened, or "".
func firstRule(a *alertlog.Alert) string {
	if name, ok := strings.CutPrefix(a.FirstCause, anomalies.RulePrefix); ok && a.Rule() != "" {
		return name
	}
	return a.Rule()
}

// ExtendSilences makes the silences of a rule cover its new name.
func ExtendSilences(ctx context.Context, documents *settings.Settings, from, to string) error {
	for _, silence := range parseSilences(documents.Texts(ctx, silencesKind)) {
		m := &silence.Match
		patterns := len(m.Rules) + len(m.Causes)
		m.Rules = extend(m.Rules, from, to)
		m.Causes = extend(m.Causes, anomalies.RulePrefix+from, anomalies.RulePrefix+to)
		if patterns == len(m.Rules)+len(m.Causes) {
			continue
		}
		err := documents.Change(ctx, silencesKind, silence.ID, func(string) (string, error) {
			text, err := json.Marshal(silence)
			return string(text), err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func extend(patterns []string, from, to string) []string {
	if alertlog.Selects(patterns, from) && !alertlog.Selects(patterns, to) {
		return append(patterns, to)
	}
	return patterns
}
