package api_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/protocol/httpingest"
)

func TestWriteRoutesAcceptTheDocumentedParameters(t *testing.T) {
	type document struct {
		Paths map[string]map[string]struct{ Parameters []struct{ Name, In string } }
	}
	var doc document
	if err := json.Unmarshal([]byte(start(t, httpapi.Config{}).do("GET", "/openapi.json", nil).body), &doc); err != nil {
		t.Fatal(err)
	}
	for pattern, route := range httpingest.New(httpingest.Config{}, nil, nil).Routes() {
		method, path, _ := strings.Cut(pattern, " ")
		op, ok := doc.Paths[path][strings.ToLower(method)]
		var names []string
		for _, p := range op.Parameters {
			if p.In == "query" {
				names = append(names, p.Name)
			}
		}
		if !ok || !slices.Equal(names, route.Params) {
			t.Errorf("%s: documented %v with %q, accepts %q", pattern, ok, names, route.Params)
		}
	}
}
