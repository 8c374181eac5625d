package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

const releaseFirmware = "the firmware of a press"

// makeFleet gives the data of a release a shadow, a command, a job, a group and firmware.
func makeFleet(t *testing.T, n *devcluster.Node) {
	t.Helper()
	key, image := filepath.Join(t.TempDir(), "release"), filepath.Join(t.TempDir(), "image")
	if err := os.WriteFile(image, []byte(releaseFirmware), 0o600); err != nil {
		t.Fatal(err)
	}
	sluice(t, "firmware", "key", "new", key)
	succeeds(t, n, "firmware", "key", "add", key+".pub")
	succeeds(t, n, "firmware", "upload", "press", "2.0", image, "--key", key+".key")
	succeeds(t, n, "shadow", "update", "press-4", "--desired", `{"speed":3}`)
	succeeds(t, n, "command", "send", "press-4", `{"open":true}`, "--id", "open")
	succeeds(t, n, "group", "add", "north", "press-4", "press-5")
	succeeds(t, n, "job", "create", "reboot", "--group", "north", "--document", `{"operation":"reboot"}`)
	testenv.Eventually(t, "the job has reached its devices", func() error {
		j, err := clientOf(t, n).Job(t.Context(), "reboot")
		if err != nil {
			return err
		}
		return testenv.Expect(j.Progress.Queued == 2)
	})
}

// wantFleet is that of makeFleet.
func wantFleet(t *testing.T, n *devcluster.Node) {
	t.Helper()
	wants(t, "shadow", succeeds(t, n, "shadow", "get", "press-4"), `"speed": 3`, `"version": 1`)
	wants(t, "command", succeeds(t, n, "command", "show", "press-4", "open"), `{"open":true}`)
	wants(t, "group", succeeds(t, n, "group", "show", "north"), "press-4", "press-5")
	if j, err := clientOf(t, n).Job(t.Context(), "reboot"); err != nil || j.Progress.Queued != 2 {
		t.Errorf("the job: %+v, %v; want it queued for two devices", j, err)
	}
	image := filepath.Join(t.TempDir(), "image")
	succeeds(t, n, "firmware", "download", "press", "2.0", image)
	if got, err := os.ReadFile(image); string(got) != releaseFirmware {
		t.Errorf("the firmware is %q: %v", got, err)
	}
}

// releaseBackup is the backup that lies beside the nodes of a release.
func releaseBackup(t *testing.T, dir string) *repository {
	r := newRepository(t)
	r.where = filepath.Join(dir, "backups")
	return r
}

// releaseLevels are the feature levels of the releases that have data.
var releaseLevels = map[string]uint32{"4e0a2cd": 0, "e8015b3": 3, "8fc0f7b": 5, "a8cfdb5": feature.Management, "ff909a1": feature.Operations, "f3e0c94": 9, "ecb3251": feature.Scale, "a7e21c0": feature.Marks,
	"2e102d9": feature.Analytics, "76360b9": feature.Prediction, "5e953d6": feature.Edge, "e670ce7": feature.Safeguards, "a8c5472": feature.Alerting, "bad8d29": feature.Efficiency,
	"94ffd54": feature.Tiering, "3aab252": feature.Detection, "49141f5": feature.Version11, "fb0d371": feature.Version12, "17dc88c": feature.Version13}

func releaseLevel(t *testing.T, archive string) uint32 {
	level, known := releaseLevels[strings.TrimSuffix(filepath.Base(archive), ".tar.xz")]
	if !known {
		t.Fatalf("releaseLevels lacks %s", archive)
	}
	return level
}
