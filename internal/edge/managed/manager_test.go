package managed

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/manifest"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

const (
	second      = "mqtt: {listen: ':2'}\n"
	third       = "mqtt: {listen: ':3'}\n"
	otherUplink = "uplink: {addresses: [other.example]}\n"
	afterTrial  = 6 * time.Minute
)

func (r *rig) setAll() {
	tasmota, _ := mapping.Ready("tasmota")
	r.set(manifest.Devices, manifest.Single("pump-*,fan"))
	r.set(manifest.Mappings, manifest.Files{"plugs": tasmota})
	r.setConfig(second)
	r.setModel("\xff\x00", "a")
}

func TestSettingsSurviveAnOfflineRestart(t *testing.T) {
	withRig(t, func(r *rig) {
		r.setAll()
		r.kill()
		r.want(":2", "")
		if s := r.applied; !s.Devices.Contains("fan") || s.Mappings["plugs"] == "" || string(s.Analytics.Models[0].File) != "\xff\x00" || s.Analytics.Rules["hot"] != "a" {
			r.Errorf("got %+v", s)
		}
		r.connect()
		r.setConfig("")
		r.want(":1", "")
		if r.set(manifest.Devices, manifest.Files{manifest.Main: ""}); r.applied.Devices == nil {
			r.Error("an empty device list admits all devices")
		}
	})
}

func TestReconnectIsCheap(t *testing.T) {
	withRig(t, func(r *rig) {
		r.setAll()
		time.Sleep(afterTrial)
		r.restart()
		for _, path := range r.files() {
			os.Chtimes(path, time.Unix(1, 0), time.Unix(1, 0))
		}
		r.bytes, r.applies = 0, 0
		if r.connect(); r.bytes > 500 || r.applies > 0 {
			r.Errorf("%d bytes, %d calls of Apply", r.bytes, r.applies)
		}
		r.Logf("%d bytes", r.bytes)
		for _, path := range r.files() {
			if info, _ := os.Stat(path); info.ModTime().Unix() != 1 {
				r.Errorf("%s was written", path)
			}
		}
	})
}

func TestModelIsTransferredOnce(t *testing.T) {
	model := make([]byte, 200_000)
	rand.NewChaCha8([32]byte{}).Read(model)
	withRig(t, func(r *rig) {
		r.budget = 100_000
		r.setModel(string(model), "a")
		r.wantOutcome(manifest.Analytics, manifest.Pending, "")
		r.budget = 0
		if r.connect(); r.bytes > 205_000 || string(r.applied.Analytics.Models[0].File) != string(model) {
			r.Errorf("an interrupted transfer took %d bytes", r.bytes)
		}
		files := len(r.files())
		r.bytes = 0
		if r.setModel(string(model), "b"); r.bytes > 1000 || r.applied.Analytics.Rules["hot"] != "b" {
			r.Errorf("a rule change took %d bytes", r.bytes)
		}
		r.Logf("%d bytes", r.bytes)
		if time.Sleep(afterTrial); len(r.files()) != files {
			r.Errorf("old versions remain: %q", r.files())
		}
	})
}

func TestInvalidConfigDoesNotBlockOtherParts(t *testing.T) {
	withRig(t, func(r *rig) {
		r.setConfig(second)
		r.setConfig(third + "http: {tls_listen: ':4'}")
		r.setModel("m", "a")
		r.wantOutcome(manifest.Config, manifest.Refused, "desired.config:2: http.tls_listen: requires tls.cert")
		r.wantOutcome(manifest.Analytics, manifest.Applied, "")
		r.want(":2", "remote configuration refused: desired.config:2")
		r.writeFile("tls: {cert: a, key: b}")
		r.m.Reload()
		r.want(":3", "")
	})
}

func TestFailedApplyIsRetriedOnlyByTheOperator(t *testing.T) {
	withRig(t, func(r *rig) {
		r.occupied = ":3"
		r.setConfig(second)
		r.setConfig(third)
		r.want(":2", "rolled back: address already in use")
		r.occupied = ""
		r.restart()
		r.connect()
		time.Sleep(24 * time.Hour)
		r.wantOutcome(manifest.Config, manifest.RolledBack, "in use")
		clear(r.blobs) // the agent still has them
		r.retry()
		r.want(":3", "")
	})
}

func TestStopDuringApplyIsNoFailure(t *testing.T) {
	withRig(t, func(r *rig) {
		r.m.deps.Apply = func(Settings) error { return context.Canceled }
		r.setConfig(second)
		r.restart()
		r.want(":2", "")
	})
}

func TestUplinkChangeNeedsANewConnection(t *testing.T) {
	withRig(t, func(r *rig) {
		r.setConfig(second)
		r.setConfig(third + otherUplink)
		r.announce() // on the old connection
		r.wantOutcome(manifest.Config, manifest.Pending, "")
		r.kill()
		r.want(":3", "")
		time.Sleep(afterTrial)
		r.want(":2", "within 5m")
		r.connect()
		r.wantOutcome(manifest.Config, manifest.RolledBack, "rollback_timeout")

		r.retry()
		r.connect()
		r.wantOutcome(manifest.Config, manifest.Applied, "")
		r.disconnect()
		time.Sleep(afterTrial)
		r.want(":3", "")
	})
}

func TestRepeatedKillsRollBackModels(t *testing.T) {
	withRig(t, func(r *rig) {
		r.setAll()
		time.Sleep(afterTrial)
		r.setModel("huge", "a")
		r.setModel("huge", "b")
		for range killsMax {
			r.restart()
			r.want(":2", "")
			r.kill()
		}
		r.connect()
		r.setModel("huge", "c")
		r.wantOutcome(manifest.Analytics, manifest.RolledBack, "killed 3 times")
		if r.want(":2", "rules and models rolled back"); string(r.applied.Analytics.Models[0].File) != "\xff\x00" {
			r.Errorf("got %+v", r.applied.Analytics)
		}
		r.retry()
		r.wantOutcome(manifest.Analytics, manifest.Applied, "")
		r.m.Panicked("index out of range")
		r.wantOutcome(manifest.Analytics, manifest.RolledBack, "index out of range")
	})
}

func TestPanicRollsBackAtOnce(t *testing.T) {
	if dir := os.Getenv("MANAGED_CRASH_DIR"); dir != "" {
		go New(slog.Default(), Deps{Dir: dir, File: dir + "/edge.yaml", Apply: func(Settings) error { panic("bad setting") }}).Start()
		select {}
	}
	withRig(t, func(r *rig) {
		r.setAll()
		r.stop()
		child := exec.Command(os.Args[0], "-test.run=^TestPanicRollsBackAtOnce$", "-test.timeout=1m")
		child.Env = append(os.Environ(), "MANAGED_CRASH_DIR="+r.dir)
		child.Run()
		r.start()
		if r.want(":1", "crashed during the trial: panic: bad setting"); len(r.applied.Mappings) != 1 || r.applied.Analytics.Models != nil {
			r.Errorf("got %+v", r.applied)
		}
	})
}

func TestAnyDamagedFileIsNamedAndReplaced(t *testing.T) {
	withRig(t, func(r *rig) {
		r.setAll()
		want := r.applied
		sets := [][]string{r.files()}
		for _, path := range r.files() {
			sets = append(sets, []string{path})
		}
		for _, paths := range sets {
			time.Sleep(afterTrial)
			r.stop()
			for _, path := range paths {
				os.WriteFile(path, make([]byte, 40), 0o600)
			}
			r.start()
			if problems := fmt.Sprint(r.m.Problems()); reflect.DeepEqual(r.applied, want) == strings.Contains(problems, "damaged") {
				r.Errorf("%q: problems %s", paths, problems)
			}
			r.connect()
			r.restart()
			if r.want(":2", ""); !reflect.DeepEqual(r.applied, want) {
				r.Errorf("%q: not repaired", paths)
			}
		}
	})
}

func TestStartSkipsAConfigThatNoLongerWorks(t *testing.T) {
	withRig(t, func(r *rig) {
		r.setConfig(second + otherUplink + "queue: {max_size: 9GB}")
		r.connect()
		time.Sleep(afterTrial)
		r.stop()
		r.occupied = ":2"
		r.start()
		if r.want(":1", "in use"); len(r.applied.Config.Uplink.Addresses) != 1 || r.applied.Config.Queue.MaxSize != 9e9 {
			r.Errorf("the site lost its uplink or queue settings: %+v", r.applied.Config)
		}
		r.connect()
		r.wantOutcome(manifest.Config, manifest.RolledBack, "in use")
		r.occupied = ""
		r.restart()
		r.want(":2", "")
	})
}

func TestChangeWaitsForAWritableDisk(t *testing.T) {
	withRig(t, func(r *rig) {
		obstacle := r.m.store.path("state.tmp")
		os.MkdirAll(obstacle+"/x", 0o700)
		r.setConfig(second)
		r.want(":1", "refused: store the settings")
		os.RemoveAll(obstacle)
		time.Sleep(time.Minute)
		r.want(":2", "")
	})
}

func TestLocalFile(t *testing.T) {
	withRig(t, func(r *rig) {
		r.writeFile(second + "queu: {}")
		if r.m.Reload() == nil || New(slog.Default(), Deps{Dir: r.TempDir(), File: r.m.deps.File}).Start() == nil {
			r.Error("an invalid file was accepted")
		}
		r.want(":1", "edge.yaml:2: queu: unknown key")
		r.kill()
		r.want(":1", "edge.yaml:2: queu: unknown key")

		r.writeFile(second + otherUplink)
		r.m.Reload() // offline, so it needs no connection
		time.Sleep(afterTrial)
		r.want(":2", "")

		r.connect()
		r.writeFile(third)
		r.m.Reload()
		for range 2 {
			r.want(":3", "")
			time.Sleep(afterTrial)
			r.want(":2", "local configuration rolled back")
			r.restart()
		}
	})
}

func TestClusterMappingOverridesALocalOne(t *testing.T) {
	withRig(t, func(r *rig) {
		r.writeFile("mappings: [tasmota, zigbee2mqtt]")
		r.m.Reload()
		r.setAll()
		if r.want(":2", "local mapping tasmota is not used"); len(r.applied.Mappings) != 2 || r.applied.Mappings["zigbee2mqtt"] == "" {
			r.Errorf("got %d mappings", len(r.applied.Mappings))
		}
	})
}

func TestEarlierLocalFilePermitsNoWrites(t *testing.T) {
	const writable = "modbus: [{address: 127.0.0.1, devices: [{device: d, sensors: [{name: s, register: 40001, write: {min: 0, max: 1}}]}]}]\n"
	for _, edit := range []string{"queue: {maxsize: 1GiB}", "mqtt: {listen: ':2'}"} {
		withRig(t, func(r *rig) {
			r.occupied = ":2"
			for _, load := range []func(){func() { r.m.Reload() }, r.restart} {
				for _, text := range []string{writable, edit, writable} {
					r.writeFile(text)
					load()
					if r.applied.Outdated != (text == edit) {
						r.Errorf("after %q, Outdated is %v", text, r.applied.Outdated)
					}
				}
			}
		})
	}
}
