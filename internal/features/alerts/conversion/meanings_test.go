package conversion

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/meaning"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/device/sensor"
)

// cluster is a meta group in which one change fails.
type cluster struct {
	state   *meta.State
	changes int
	failAt  int
}

func (c *cluster) State() *meta.State { return c.state }
func (c *cluster) IsLeader() bool     { return true }

func (c *cluster) Change(_ context.Context, kind, name string, edit func(string) (string, error)) error {
	c.changes++
	if c.changes == c.failAt {
		return errors.New("no quorum")
	}
	texts := c.state.Settings[kind].Texts
	text, err := edit(texts[name])
	texts[name] = text
	return err
}

func clusterOf10(level uint32) *cluster {
	const action = `,"severity":50,"version":2,"on_open":{"command":"stop","timeout_ns":60000000000}}`
	return &cluster{state: &meta.State{Feature: level, Settings: map[string]meta.Documents{
		meaning.Kind: {Texts: map[string]string{meaning.Kind: meaning.Inherited(feature.Detection, feature.Minimum).Text()}},
		sensor.Kind:  {Texts: map[string]string{"price": `{"sensor":"price","type":"planned"}`}},
		health.Settings: {Texts: map[string]string{
			"dear":    `{"condition":"price > 30"` + action,
			"hot":     `{"condition":"t > 90"` + action,
			"passive": `{"condition":"price > 30","severity":50,"version":2}`,
		}},
	}}}
}

func TestRulesAreMarkedBeforeTheSettingGoesWhicheverChangeFails(t *testing.T) {
	want := map[string][]rules.Reinterpretation{
		"dear":    {rules.PlannedValues, rules.FutureReadings},
		"hot":     {rules.FutureReadings},
		"passive": nil,
	}
	for failAt := range 4 {
		synctest.Test(t, func(t *testing.T) {
			c := clusterOf10(feature.Version14)
			c.failAt = failAt
			Run(t.Context(), slog.New(slog.DiscardHandler), c, c)
			if got := c.state.Meanings(); got != (meaning.Set{}) {
				t.Errorf("change %d fails: the meanings %+v are left", failAt, got)
			}
			for name, text := range c.state.Settings[health.Settings].Texts {
				if r, err := rules.Parse(name, text); err != nil || !slices.Equal(r.Predates, want[name]) {
					t.Errorf("change %d fails: rule %s is %s (%v), want it to predate %v", failAt, name, text, err, want[name])
				}
			}
		})
	}
}

func TestNothingChangesWhileARollbackIsPossible(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clusterOf10(feature.Minimum)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		Run(ctx, slog.New(slog.DiscardHandler), c, c)
		if c.changes > 0 {
			t.Errorf("%d documents were changed at level %d", c.changes, c.state.Feature)
		}
	})
}
