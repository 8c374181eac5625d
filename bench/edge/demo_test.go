package main

import (
	"errors"
	"os"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devedge"
	"github.com/sluice-iot/sluice/internal/testing/testbin"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestMain(m *testing.M) { os.Exit(testbin.Run(m.Run)) }

func TestDemoFailsOnlyIfReadingsAreLost(t *testing.T) {
	testenv.Extended(t)
	for name, want := range map[string]error{"intact queue": nil, "deleted queue": errNotOnce} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := options{
				sluice: testbin.Sluice(t), agent: testbin.Variant{Package: devedge.Package}.Path(t),
				only: "demo", parent: t.TempDir(), nodes: 1, deleteQueue: want != nil,
			}
			if err := run(t.Context(), o, t.Output()); !errors.Is(err, want) {
				t.Fatalf("got %v, want %v", err, want)
			}
		})
	}
}

func TestAgentIsAtMost20MB(t *testing.T) {
	testenv.Extended(t)
	if testenv.Race {
		t.Skip("the race detector enlarges the binary")
	}
	info, err := os.Stat(testbin.Variant{Package: devedge.Package}.Path(t)) // stripped, like a release
	if err != nil {
		t.Fatal(err)
	}
	if info.Size() > 20e6 {
		t.Fatalf("sluice-edge has %d bytes", info.Size())
	}
}
