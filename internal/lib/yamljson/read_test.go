package yamljson

import (
	"encoding/json"
	"testing"
)

// Version 4.0.0 of the YAML library rejects these documents or reads other values from them.
func TestPunctuationInFlowListsKeepsItsMeaning(t *testing.T) {
	for text, want := range map[string]string{
		"missing: [-]":      `{"missing":["-"]}`,
		"missing: [n/a, -]": `{"missing":["n/a","-"]}`,
		"prefixes: [urn:]":  `{"prefixes":["urn:"]}`,
	} {
		reader := NewReader("settings.yaml", text)
		root, err := reader.Next()
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		value, err := reader.Value(root, "")
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		got, err := json.Marshal(value)
		if err != nil || string(got) != want {
			t.Errorf("%s: got %s, %v; want %s", text, got, err, want)
		}
	}
}
