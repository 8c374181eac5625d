package compat

import (
	"go/build"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/backlog" //nolint:staticcheck // the deprecated path is under test
	"github.com/sluice-iot/sluice/fleet"   //nolint:staticcheck // the deprecated path is under test
)

func TestReleasedImportPathsExist(t *testing.T) {
	list, err := os.ReadFile("testdata/packages.txt")
	if err != nil {
		t.Fatal(err)
	}
	for dir := range strings.FieldsSeq(string(list)) {
		p, err := build.ImportDir(filepath.Join("..", "..", "..", dir), 0)
		if err != nil || len(p.GoFiles) == 0 || p.Name != path.Base(dir) {
			t.Errorf("released package %s cannot be imported (%v): leave a deprecated package with aliases there", dir, err)
		}
	}
}

func TestBacklogLevelOfStatusComparesWithOldConstants(t *testing.T) {
	status := api.Status{Nodes: []api.Node{{Backlog: &backlog.State{Level: backlog.Alarm}}}}
	if level := status.Nodes[0].Backlog.Level; level == backlog.OK || level == backlog.Refuse {
		t.Errorf("level %v", level)
	}
}

// lamp implements the Device of release 4e0a2cd.
type lamp struct{}

func (lamp) ID() string                          { return "lamp-1" }
func (lamp) Seen() (first, last int64)           { return 1, 2 }
func (lamp) Attribute(key string) (string, bool) { return "lamp", key == "model" }
func (lamp) Worst() (float64, bool)              { return 0, false }

func TestFleetAcceptsItsOldDeviceInterface(t *testing.T) {
	for text, want := range map[string]bool{`attributes.model = "lamp"`: true, `attributes.model = "fan"`: false} {
		if e, err := fleet.Parse(text, time.Now()); err != nil || e.Matches(lamp{}) != want {
			t.Errorf("%s: error %v, want match %v", text, err, want)
		}
	}
	if _, err := fleet.Parse(`state = "active"`, time.Now()); err == nil {
		t.Error("a field that the old interface lacks was accepted")
	}
}
