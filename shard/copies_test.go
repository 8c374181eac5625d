package shard_test

import (
	"context"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/features/apply/kinds"
	"github.com/sluice-iot/sluice/internal/features/components"
	holdstate "github.com/sluice-iot/sluice/internal/features/hold/state"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/shard/detection"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/machine"
)

// laggingGroup has an old state until Sync is called.
type laggingGroup struct{ state, latest *meta.State }

func (g *laggingGroup) State() *meta.State     { return g.state }
func (g *laggingGroup) Watch() <-chan struct{} { return nil }

func (g *laggingGroup) Sync(context.Context) error {
	g.state = g.latest
	return nil
}

func TestLeaderWithAnOldMetaStateUndoesNothing(t *testing.T) {
	type versions struct{ name, old, latest string }
	documents := map[string]versions{
		"hold":         {holdstate.Name, holdstate.Record{Since: 1}.Text(), holdstate.Record{Since: 2}.Text()},
		"retention":    {"retention", `[{"keep":"30d"}]`, `[{"keep":"60d"}]`},
		"rules":        {"hot", `{"condition":"t > 1","severity":50}`, `{"condition":"t > 2","severity":50}`},
		"detectors":    {detection.Document, `{"alarms_per_device_month":3}`, `{"alarms_per_device_month":4}`},
		"declarations": {"level", `{"sensor":"t","min":1}`, `{"sensor":"t","min":2}`},
	}
	for _, kind := range kinds.ShardCopies() {
		t.Run(kind.Name, func(t *testing.T) {
			texts, ok := documents[kind.Name]
			if !ok {
				t.Fatal("add two versions of a document to this test")
			}
			state := func(version uint64, text string) *meta.State {
				changed := meta.Documents{Version: version, Texts: map[string]string{texts.name: text}}
				return &meta.State{Feature: feature.Latest, Settings: map[string]meta.Documents{kind.Documents[0]: changed}}
			}
			old, latest := state(1, texts.old), state(2, texts.latest)
			m := machine.New(machine.Config{Detector: anomaly.New(anomaly.DefaultParams()), Features: components.New})
			var applying sync.Mutex
			index := uint64(0)
			apply := func(entry []byte) error {
				applying.Lock()
				defer applying.Unlock()
				index++
				answers := make([]any, 1)
				m.Apply([]machine.Entry{{Index: index, Term: 1, Data: entry}}, answers)
				err, _ := answers[0].(error)
				return err
			}
			if err := apply(machine.FeatureEntry(feature.Latest)); err != nil {
				t.Fatal(err)
			}
			// lead returns the number of proposals of a new leader.
			lead := func(has, latest *meta.State) uint64 {
				before := index
				shard.Lead(t.Context(), m, &laggingGroup{has, latest}, []*shard.Copy{kind}, func(_ context.Context, request []byte) error {
					err := apply(device.Stamp(request, 1))
					if err != nil {
						t.Error(err)
					}
					return err
				})
				return index - before
			}
			if lead(old, old) == 0 || lead(latest, latest) == 0 {
				t.Fatal("a version has not reached the shard")
			}
			if n := lead(old, latest); n > 0 {
				t.Errorf("a leader with the old version has made %d proposals", n)
			}
		})
	}
}
