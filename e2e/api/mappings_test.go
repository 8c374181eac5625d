package api_test

import (
	"errors"
	"testing"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

func TestMappingsOverHTTP(t *testing.T) {
	c, err := client.New(client.Config{URL: start(t, httpapi.Config{}).url})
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
