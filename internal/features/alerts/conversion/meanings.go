package conversion

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/meaning"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/device/sensor"
)

// Group is the meta group as this node sees it.
type Group interface {
	State() *meta.State
	IsLeader() bool
}

// Settings changes the documents of the cluster.
type Settings interface {
	// Change replaces a document by the result of edit, which may be called again. It returns after the commit.
	Change(ctx context.Context, kind, name string, edit func(old string) (string, error)) error
}

// checkEvery bounds the delay after the end of an upgrade or a change of leader.
const checkEvery = 250 * time.Millisecond

// Run returns when the cluster has no compatibility setting and can get none, or when ctx ends. The state of the group must be
// at least as recent as the start of the node. Every node calls Run, and the leader converts.
func Run(ctx context.Context, logger *slog.Logger, group Group, settings Settings) {
	ticker := time.NewTicker(checkEvery)
	defer ticker.Stop()
	for reported := false; ; {
		state := group.State()
		if state.Feature >= feature.Version14 && state.Settings[meaning.Kind].Texts[meaning.Kind] == "" {
			return
		}
		if state.Feature >= feature.Version14 && group.IsLeader() {
			if err := convert(ctx, state, settings); err == nil {
				logger.Info("compatibility setting removed", "meanings", state.Meanings().Text())
			} else if !reported && ctx.Err() == nil {
				reported = true
				logger.Warn("cannot remove the compatibility setting, retrying", "err", err)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

func convert(ctx context.Context, state *meta.State, settings Settings) error {
	changes := reinterpretations(state.Meanings())
	declarations, _ := sensor.Decode(state.Settings[sensor.Kind].Texts) // no shard uses an invalid one
	texts := state.Settings[health.Settings].Texts
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		rule, err := rules.Parse(name, texts[name])
		if err != nil {
			continue // a health rule has no actions, and no shard installs an invalid rule
		}
		marked, err := rule.Predating(changes, declarations)
		if err == nil && marked != rule.Text {
			err = settings.Change(ctx, health.Settings, name, func(current string) (string, error) {
				if current != rule.Text { // an operator has just saved or deleted it
					return current, nil
				}
				return marked, nil
			})
		}
		if err != nil {
			return fmt.Errorf("convert rule %s: %w", name, err)
		}
	}
	return settings.Change(ctx, meaning.Kind, meaning.Kind, func(string) (string, error) { return "", nil })
}

// reinterpretations lists the changes that rules must record. Rules of version 0 withhold the actions that ActOnEveryAlert has
// allowed without a record. IgnoreNull affects only the alerts for missing data, which have no actions.
func reinterpretations(kept meaning.Set) (changes []rules.Reinterpretation) {
	if kept.IgnorePlannedValues {
		changes = append(changes, rules.PlannedValues)
	}
	if kept.EvaluateFutureReadings {
		changes = append(changes, rules.FutureReadings)
	}
	return changes
}
