package settings

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/cluster/meta"
)

func TestTransactionOrdersItsEffects(t *testing.T) {
	for name, c := range map[string]struct {
		text      string
		failures  map[string]int // by step
		steps     string
		committed bool
		err       string
	}{
		"valid":              {text: "1", steps: "prepare commit a b", committed: true},
		"invalid":            {text: "12", err: "rules r has 2 bytes, at most 1 are allowed"},
		"failed preparation": {text: "1", failures: map[string]int{"prepare": 1}, steps: "prepare", err: "timeout"},
		"failed commit":      {text: "1", failures: map[string]int{"commit": 1}, steps: "prepare commit", err: "timeout"},
		"busy node":          {text: "1", failures: map[string]int{"a": 1}, steps: "prepare commit a b a", committed: true},
		"stalled node":       {text: "1", failures: map[string]int{"a": 9, "b": 9}, steps: "prepare commit a b a b", committed: true, err: "timeout"},
	} {
		var steps []string
		step := func(name string) func(context.Context) error {
			return func(context.Context) error {
				if steps = append(steps, name); c.failures[name] == 0 {
					return nil
				}
				c.failures[name]--
				return errors.New("timeout")
			}
		}
		propose := func(ctx context.Context, _ meta.Command) error { return step("commit")(ctx) }
		s := New(slog.New(slog.DiscardHandler), &group{}, propose,
			Kind{Name: "rules", Max: 1, BytesMax: 1, Check: func(map[string]string, string) error { return nil }})
		ctx, tx := s.Begin(t.Context())
		if err := errors.Join(
			AfterCommit(ctx, step("a")), s.Change(ctx, "rules", "r", put(c.text)), BeforeCommit(ctx, step("prepare")), AfterCommit(ctx, step("b")),
		); err != nil {
			t.Fatal(err)
		}
		if inside, outside := s.Texts(ctx, "rules"), s.Texts(t.Context(), "rules"); inside["r"] != c.text || len(outside) > 0 {
			t.Errorf("%s: the transaction reads %v, and others read %v", name, inside, outside)
		}
		committed, err := tx.Commit(ctx)
		if strings.Join(steps, " ") != c.steps || committed != c.committed || (err == nil) != (c.err == "") || err != nil && err.Error() != c.err {
			t.Errorf("%s: got %v, %v, %v; want %+v", name, steps, committed, err, c)
		}
	}
}
