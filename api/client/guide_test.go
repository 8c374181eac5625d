package client_test

import (
	"bytes"
	"os"
	"regexp"
	"testing"
)

func TestGuideQuotesTheExample(t *testing.T) {
	guide, err := os.ReadFile("../../docs/guides/go-client.md")
	if err != nil {
		t.Fatal(err)
	}
	example, err := os.ReadFile("example_test.go")
	if err != nil {
		t.Fatal(err)
	}
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllSubmatch(guide, -1)
	if len(blocks) == 0 {
		t.Fatal("the guide has no Go code")
	}
	indent := regexp.MustCompile(`(?m)^\t+`)
	for _, block := range blocks {
		if !bytes.Contains(indent.ReplaceAll(example, nil), indent.ReplaceAll(block[1], nil)) {
			t.Errorf("example_test.go does not contain:\n%s", block[1])
		}
	}
}

func TestExamplePublishesAndQueries(t *testing.T) {
	if err := publishAndQuery(t.Context(), start(t).client); err != nil {
		t.Fatal(err)
	}
}
