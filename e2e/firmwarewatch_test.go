package e2e

import (
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
	"github.com/sluice-iot/sluice/internal/testing/otafleet"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// The reboot of the first update raises alerts, after which the detectors take 24 readings to confirm a fault. The watch has four.
func TestCanariesWithAnEarlierAlertStopABadFirmware(t *testing.T) {
	testcluster.Simulate(t, testCanariesWithAnEarlierAlertStopABadFirmware)
}

func testCanariesWithAnEarlierAlertStopABadFirmware(t *testing.T) {
	const devices, canaries = 16, 4
	u := startUpdating(t, oneNode)
	f := u.fleet(t, "oven", devices, otafleet.Good)
	u.upload(t, "oven", "3", otafleet.Hot, 1000)
	o := operatorAt{t: t, node: u.first}
	o.run(0, "", "firmware rollout start oven 2 --stages all --watch 1s --silence 5m --wait", "completed")
	testenv.Eventually(t, "the alerts of the reboots close", func() bool { return !strings.Contains(o.run(0, "", "alert --open"), "oven-") })

	o.run(0, "", "firmware rollout start oven 3 --stages 4,all --watch 1s --silence 5m")
	reaches(t, u.first, "oven-3", rolloutspec.RolledBack)
	if got, _ := f.Installed(); got["[2]"] < devices-canaries {
		t.Errorf("devices have installed %v, want version 3 on at most %d", got, canaries)
	}
}
