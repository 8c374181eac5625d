package settings

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/cluster/meta"
)

// group is a meta group whose state this node hears of only when it syncs.
type group struct {
	now, seen meta.Documents
	proposals int
}

func (g *group) State() *meta.State {
	return &meta.State{Settings: map[string]meta.Documents{"rules": g.seen}}
}
func (g *group) Watch() <-chan struct{}     { return nil }
func (g *group) Sync(context.Context) error { g.seen = g.now; return nil }

func (g *group) propose(_ context.Context, c meta.Command) error {
	g.proposals++
	set := c.(meta.SetDocument)
	if set.Expect != g.now.Version {
		return fmt.Errorf("decide: %w", meta.ErrVersion)
	}
	texts := map[string]string{}
	maps.Copy(texts, g.now.Texts)
	texts[set.Name] = set.Text
	g.now = meta.Documents{Version: set.Expect + 1, Texts: texts}
	return nil
}

func put(text string) func(string) (string, error) {
	return func(string) (string, error) { return text, nil }
}

func TestChangesAreCheckedBesideTheLatestDocuments(t *testing.T) {
	g := &group{}
	s := New(slog.New(slog.DiscardHandler), g, g.propose, Kind{Name: "rules", Max: 2, BytesMax: 8, Check: func(texts map[string]string, name string) error {
		for other, text := range texts {
			if other != name && text == texts[name] {
				return fmt.Errorf("%s says the same", other)
			}
		}
		return nil
	}})
	if err := s.Change(t.Context(), "rules", "a", put("1")); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ name, text, want string }{
		{"b", "1", "a says the same"}, // which this node has not heard of
		{"b", "123456789", "at most 8"},
		{"b", "2", ""},
		{"c", "3", "has been reached: remove or merge some"},
		{"a", "3", ""},
	} {
		before := g.now.Version
		err := s.Change(t.Context(), "rules", c.name, put(c.text))
		refused := errors.As(err, new(*InvalidError))
		if refused != (c.want != "") || refused && (!strings.Contains(err.Error(), c.want) || g.now.Version != before) {
			t.Errorf("%s = %s: %v, want %q", c.name, c.text, err, c.want)
		}
	}
	if want := map[string]string{"a": "3", "b": "2"}; !maps.Equal(g.now.Texts, want) {
		t.Errorf("got %v, want %v", g.now.Texts, want)
	}
}

func TestNodesUseDocumentsOnceAndNameWhatTheyCannotRead(t *testing.T) {
	g, used := &group{}, 0
	s := New(slog.New(slog.DiscardHandler), g, g.propose, Kind{Name: "rules", Max: 2, BytesMax: 8, Use: func(texts map[string]string) error {
		if used++; texts["a"] == "bad" {
			return errors.New("a is bad")
		}
		return nil
	}})
	for i, text := range []string{"bad", "good"} {
		g.now = meta.Documents{Version: uint64(i + 1), Texts: map[string]string{"a": text}}
		_ = g.Sync(t.Context())
		s.Follow()
		s.Follow()
		if got := s.Troubles(); used != i+1 || s.InForce()["rules"] != uint64(i+1) || (len(got) == 1 && strings.Contains(got[0], "a is bad")) != (text == "bad") {
			t.Errorf("%s: used %d times, %v in force, troubles %q", text, used, s.InForce(), got)
		}
	}
}
