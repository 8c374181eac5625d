package million

import (
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

func million() Config {
	return Config{
		Devices: 1_000_000, Interval: 10 * time.Second, Duration: 10 * time.Minute, Direct: -1, GatewayDevices: 1000, Batch: 100, Window: 16,
		ReferenceDevices: 1000, Sample: 1000, MemoryGiB: 12, Patience: time.Minute, Setup: bench.Setup{Shards: 24},
	}
}

// The configuration has no binary and no writer: a run that went on could start nothing.
func TestASmallMachineIsRefusedBeforeAnythingStarts(t *testing.T) {
	for want, have := range map[string]resources{
		"of memory":  {memory: 4 * gib, disk: 100 * gib, files: 20_000},
		"of disk":    {memory: 20 * gib, disk: 5 * gib, files: 20_000},
		"open files": {memory: 20 * gib, disk: 100 * gib, files: 1024},
	} {
		_, err := runOn(t.Context(), million(), "data", func() (resources, error) { return have, nil })
		if err == nil || !strings.Contains(err.Error(), want) || strings.Count(err.Error(), "the run needs") != 1 {
			t.Errorf("%+v: got %v, want one word about %q", have, err, want)
		}
	}
}

func TestTheGuardStopsBeforeNothingIsLeft(t *testing.T) {
	for want, last := range map[string]resources{"memory": {memory: memoryReserve - 1, disk: diskReserve}, "disk": {memory: memoryReserve, disk: diskReserve - 1}} {
		looks := 0
		r := &run{cluster: &devcluster.Cluster{}, available: func() (resources, error) {
			if looks++; looks == 1 {
				return resources{memory: memoryReserve, disk: diskReserve}, nil
			}
			return last, nil
		}}
		if err := r.guard(t.Context()); err == nil || !strings.Contains(err.Error(), want) || looks != 2 {
			t.Errorf("%+v: got %v at look %d, want a word about %s at the second", last, err, looks, want)
		}
	}
}

func TestALimitOfAnyEnclosingCgroupCounts(t *testing.T) {
	root := fstest.MapFS{"proc/meminfo": {Data: []byte("MemTotal: 9000 kB\nMemAvailable:    8000 kB\n")}}
	if got, err := availableMemory(root); err != nil || got != 8000<<10 {
		t.Errorf("without a cgroup: %d, %v", got, err)
	}
	root["proc/self/cgroup"] = &fstest.MapFile{Data: []byte("0::/a/b\n")}
	root["sys/fs/cgroup/a/b/memory.max"] = &fstest.MapFile{Data: []byte("max\n")}
	root["sys/fs/cgroup/a/memory.max"] = &fstest.MapFile{Data: []byte("5000\n")}
	root["sys/fs/cgroup/a/memory.stat"] = &fstest.MapFile{Data: []byte("anon 1000\nfile 3000\n")}
	if got, err := availableMemory(root); err != nil || got != 4000 {
		t.Errorf("got %d, %v, want 4000", got, err)
	}
}

func TestADirectoryThatIsNotThereYetHasTheDiskOfItsParent(t *testing.T) {
	if have, err := available(filepath.Join(t.TempDir(), "a", "b")); err != nil || have.disk <= 0 || have.memory <= 0 || have.files <= 0 {
		t.Errorf("got %+v, %v", have, err)
	}
}

func TestValidateNamesEveryBadFlag(t *testing.T) {
	c := million()
	c.Batch, c.Direct, c.Interval, c.Faults = 0, c.Devices+1, 0, []string{"flood"}
	err := c.Validate()
	for _, flag := range []string{"--batch", "--direct", "--interval", "--faults"} {
		if err == nil || !strings.Contains(err.Error(), flag) {
			t.Errorf("nothing about %s: %v", flag, err)
		}
	}
}

func TestDatabaseRestartRequiresADatabase(t *testing.T) {
	for _, c := range []struct {
		faults            []string
		database, command string
		valid             bool
	}{
		{faults: allFaults, valid: true},
		{faults: allFaults, command: "true"},
		{faults: []string{faultDatabase}},
		{faults: []string{faultDatabase}, database: "postgres:///empty", valid: true},
	} {
		cfg := million()
		cfg.Faults, cfg.Database, cfg.DatabaseRestart = c.faults, c.database, c.command
		if err := cfg.Validate(); (err == nil) != c.valid {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
