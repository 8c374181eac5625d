package settings

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/lib/secretbox"
)

// withRules is a group with a feature level, and without delay.
type withRules struct {
	group
}

func (g *withRules) State() *meta.State {
	return &meta.State{Settings: map[string]meta.Documents{"rules": g.now}}
}

func (g *withRules) settings(used *map[string]string, keys ...string) *Settings {
	propose := func(ctx context.Context, c meta.Command) error {
		if guarded, ok := c.(meta.Guarded); ok {
			c = guarded.Commands[0]
		}
		return g.propose(ctx, c)
	}
	return New(slog.New(slog.DiscardHandler), g, propose, Kind{
		Name: "rules", Max: 9, BytesMax: 20, Keys: secretbox.Keyring(keys),
		HasSecrets: func(text string) bool { return strings.Contains(text, "s3cret") },
		Check:      func(map[string]string, string) error { return nil },
		Use: func(texts map[string]string) error {
			*used = texts
			return nil
		},
	})
}

func TestSecretsAreStoredEncryptedThroughAnUpgradeAndANewSecret(t *testing.T) {
	g := &withRules{}
	want := map[string]string{"early": "s3cret 1", "harmless": "text", "single": "s3cret 2", "applied": "s3cret 3"}
	var used map[string]string
	s := g.settings(&used, "old")
	change := func(ctx context.Context, name string) {
		t.Helper()
		if err := s.Change(ctx, "rules", name, put(want[name])); err != nil {
			t.Fatal(err)
		}
	}
	g.now.Texts = map[string]string{"early": want["early"]} // as version 1.1 has stored it
	change(t.Context(), "harmless")
	change(t.Context(), "single")
	ctx, tx := s.Begin(t.Context())
	change(ctx, "applied")
	if _, err := tx.Commit(ctx); err != nil {
		t.Fatal(err)
	}
	if stored := fmt.Sprint(g.now.Texts); strings.Count(stored, "s3cret") != 1 {
		t.Errorf("stored %s, want only the early secret in plain text", stored)
	}
	if err := g.settings(&used, "new", "old").sealAll(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	s = g.settings(&used, "new")
	s.Follow()
	if stored := fmt.Sprint(g.now.Texts); strings.Contains(stored, "s3cret") || !maps.Equal(used, want) || !maps.Equal(s.Texts(t.Context(), "rules"), want) {
		t.Errorf("stored %s and used %v, want %v", stored, used, want)
	}

	s = g.settings(&used, "wrong")
	s.Follow()
	if troubles := fmt.Sprint(s.Troubles()); len(used) != 1 || !strings.Contains(troubles, "early: its secrets were encrypted with a different") {
		t.Errorf("with a wrong secret: used %v, and reported %s", used, troubles)
	}
}
