package server_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"testing"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/server"
	"github.com/sluice-iot/sluice/internal/testing/apitest"
)

// rulesOf is an api.Mappings without a cluster.
type rulesOf struct {
	mappings
	texts map[string]string
}

// mappings is embedded under this name, because api.Mappings has a method of its own name.
type mappings = server.Mappings

func (r rulesOf) Mappings(context.Context) (out []v1.Mapping, err error) {
	for name, text := range r.texts {
		out = append(out, v1.Mapping{Name: name, Topics: []string{"a/{device}"}, Rules: text})
	}
	return out, nil
}

func (r rulesOf) PutMapping(_ context.Context, name, rules string) error {
	if rules == "bad" {
		return fmt.Errorf("%w: line 1", v1.ErrInvalid)
	}
	r.texts[name] = rules
	return nil
}

func (r rulesOf) RemoveMapping(_ context.Context, name string) error {
	if _, ok := r.texts[name]; !ok {
		return fmt.Errorf("mapping %s: %w", name, v1.ErrNotFound)
	}
	delete(r.texts, name)
	return nil
}

func TestMappingsOverHTTP(t *testing.T) {
	cluster, err := apitest.New()
	if err != nil {
		t.Fatal(err)
	}
	backend := cluster.Backend()
	backend.Mappings = rulesOf{texts: map[string]string{}}
	srv, err := server.New(slog.New(slog.DiscardHandler), nil, server.Config{Node: "n0"}, backend)
	if err != nil {
		t.Fatal(err)
	}
	web := httptest.NewServer(srv.Handler())
	defer web.Close()
	c, err := client.New(client.Config{URL: web.URL})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx := t.Context()
	const text = "rules:\n  - topic: a/{device} # <kept>\n"
	if err := c.PutMapping(ctx, "site", []byte(text)); err != nil {
		t.Fatal(err)
	}
	if got, err := c.Mapping(ctx, "site"); err != nil || string(got) != text {
		t.Errorf("got %q, %v", got, err)
	}
	if list, err := c.Mappings(ctx); err != nil || len(list) != 1 || list[0].Name != "site" || len(list[0].Topics) != 1 {
		t.Errorf("got %+v, %v", list, err)
	}
	if err := c.PutMapping(ctx, "site", []byte("bad")); !errors.Is(err, v1.ErrInvalid) {
		t.Errorf("bad rules: got %v", err)
	}
	if err := c.PutMapping(ctx, "site", []byte("\n")); !errors.Is(err, v1.ErrInvalid) {
		t.Errorf("no rules: got %v", err)
	}
	if err := c.RemoveMapping(ctx, "site"); err != nil {
		t.Error(err)
	}
	if _, err := c.Mapping(ctx, "site"); !errors.Is(err, v1.ErrNotFound) {
		t.Errorf("removed: got %v", err)
	}
	if err := c.RemoveMapping(ctx, "site"); !errors.Is(err, v1.ErrNotFound) {
		t.Errorf("removed twice: got %v", err)
	}
}
