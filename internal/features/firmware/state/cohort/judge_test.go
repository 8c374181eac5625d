package cohort

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

const second = 1_000_000

var rules = Rules{Began: 1000 * second, Watch: 600 * second, Silence: 120 * second, Timeout: 3600 * second, Tolerance: 0.05, Failures: 0.1}

// settled is a census in which everybody who is updated has been watched for long enough.
func settled(fresh, earlier, control rolloutspec.Cohort) *rolloutspec.Census {
	told := fresh.Devices + earlier.Devices
	return &rolloutspec.Census{Fresh: fresh, Earlier: earlier, Control: control, Told: told, Proven: told - fresh.Silent - earlier.Silent}
}

func TestVerdicts(t *testing.T) {
	none := rolloutspec.Cohort{}
	for _, c := range []struct {
		name   string
		census *rolloutspec.Census
		want   Outcome
		reason string
	}{
		{"all is well", settled(rolloutspec.Cohort{Devices: 10}, none, rolloutspec.Cohort{Devices: 990, Anomalous: 2}), Pass, ""},
		{"anomalous", settled(rolloutspec.Cohort{Devices: 10, Anomalous: 4}, none, rolloutspec.Cohort{Devices: 990, Anomalous: 2}), Halt, "4 of 10 updated devices turned anomalous, against 2 of 990 not yet updated"},
		{"silent", settled(rolloutspec.Cohort{Devices: 10, Silent: 4}, none, rolloutspec.Cohort{Devices: 990}), Halt, "4 of 10 updated devices fell silent"},
		{"the weather hits both", settled(rolloutspec.Cohort{Devices: 10, Anomalous: 9}, none, rolloutspec.Cohort{Devices: 990, Anomalous: 850}), Pass, ""},
		{"an outage hits both", settled(rolloutspec.Cohort{Devices: 10, Silent: 10}, none, rolloutspec.Cohort{Devices: 990, Silent: 985}), Doubt, "only 0 of 10"},
		{"certain, but within the tolerance", settled(rolloutspec.Cohort{Devices: 50_000, Anomalous: 1000}, none, rolloutspec.Cohort{Devices: 50_000, Anomalous: 100}), Pass, ""},
		{"both canaries of a small fleet", settled(rolloutspec.Cohort{Devices: 2, Anomalous: 2}, none, rolloutspec.Cohort{Devices: 4}), Halt, "2 of 2"},
		{"three of four", settled(rolloutspec.Cohort{Devices: 4, Anomalous: 3}, none, rolloutspec.Cohort{Devices: 12}), Halt, "3 of 4"},
		{"the only canary", settled(rolloutspec.Cohort{Devices: 1, Anomalous: 1}, none, rolloutspec.Cohort{Devices: 50}), Doubt, "1 of 1"},
		{"a slow fault of an earlier stage", settled(rolloutspec.Cohort{Devices: 500}, rolloutspec.Cohort{Devices: 10, Silent: 6}, rolloutspec.Cohort{Devices: 490}), Halt, "6 of 10 devices from earlier stages"},
		{"the last stage", settled(rolloutspec.Cohort{Devices: 900, Silent: 400}, rolloutspec.Cohort{Devices: 100}, none), Halt, "not yet updated or updated earlier"},
		{"the last stage in an outage", settled(rolloutspec.Cohort{Devices: 900, Silent: 400}, rolloutspec.Cohort{Devices: 100, Silent: 45}, none), Pass, ""},
		{"the canaries die in the last stage", settled(rolloutspec.Cohort{Devices: 900}, rolloutspec.Cohort{Devices: 100, Silent: 10}, none), Halt, "10 of 100 devices from earlier stages fell silent"},
		{"they turn anomalous in it", settled(rolloutspec.Cohort{Devices: 900}, rolloutspec.Cohort{Devices: 100, Anomalous: 30}, none), Doubt, "30 of 100 devices from earlier stages turned anomalous"},
		{"all at once", settled(rolloutspec.Cohort{Devices: 100, Anomalous: 30}, none, none), Halt, "no control group"},
		{"all but two at once", settled(rolloutspec.Cohort{Devices: 100, Anomalous: 60}, none, rolloutspec.Cohort{Devices: 2}), Halt, "60 of 100"},
		{"blind devices hide nothing", settled(rolloutspec.Cohort{Devices: 100, Blind: 96, Anomalous: 4}, none, rolloutspec.Cohort{Devices: 900}), Halt, "4 of 4"},
		{"too early", &rolloutspec.Census{Fresh: rolloutspec.Cohort{Devices: 10}, Told: 10, Proven: 9, Pending: 1}, Wait, "1 of 10"},
		{"stragglers", &rolloutspec.Census{Fresh: rolloutspec.Cohort{Devices: 96}, Told: 100, Proven: 96, Pending: 4}, Pass, ""},
		{"most are away", &rolloutspec.Census{Fresh: rolloutspec.Cohort{Devices: 2}, Told: 10, Proven: 2, Absent: 8}, Doubt, "8 have not started"},
		{"one failure of five", &rolloutspec.Census{Fresh: rolloutspec.Cohort{Devices: 4}, Told: 5, Proven: 4, Failed: 1}, Doubt, "1 of 5 updates"},
		{"two failures of five", &rolloutspec.Census{Told: 5, Pending: 3, Failed: 2}, Halt, "2 of 5 updates"},
		{"the first of many all fail", &rolloutspec.Census{Told: 100_000, Pending: 99_950, Failed: 50}, Halt, "50 of the first 50"},
	} {
		if got := Judge(c.census, &rules); got.Outcome != c.want || !strings.Contains(got.Reason, c.reason) {
			t.Errorf("%s: %+v, want outcome %d with %q", c.name, got, c.want, c.reason)
		}
	}
}

func TestWhereADeviceCounts(t *testing.T) {
	const now, gap = 2000 * second, 10 * second
	for name, c := range map[string]struct {
		Device
		want rolloutspec.Census
	}{
		"waits":               {Device{Heard: now, Gap: gap, Anomaly: 999 * second}, rolloutspec.Census{Control: rolloutspec.Cohort{Devices: 1}}},
		"dead long before":    {Device{Heard: second, Gap: gap}, rolloutspec.Census{}},
		"dies while it waits": {Device{Heard: 1100 * second, Gap: gap}, rolloutspec.Census{Control: rolloutspec.Cohort{Devices: 1, Silent: 1}}},
		"told, and dead":      {Device{Phase: Queued, Told: 1000 * second, Heard: second, Gap: gap}, rolloutspec.Census{Told: 1, Absent: 1}},
		"busy installing":     {Device{Phase: Installing, Heard: 1100 * second, Gap: gap}, rolloutspec.Census{Told: 1, Pending: 1}},
		"claims, and is gone": {Device{Phase: Claimed, Done: 1100 * second, Heard: 1100 * second, Gap: gap}, rolloutspec.Census{Told: 1, Fresh: rolloutspec.Cohort{Devices: 1, Silent: 1}}},
		"claims, old version": {Device{Phase: Claimed, Done: 1100 * second, Heard: now, Gap: gap}, rolloutspec.Census{Told: 1, Pending: 1, Fresh: rolloutspec.Cohort{Devices: 1}}},
		"restarts":            {Device{Phase: Claimed, Done: 1950 * second, Heard: 1100 * second, Gap: gap}, rolloutspec.Census{Told: 1, Pending: 1, Fresh: rolloutspec.Cohort{Devices: 1}}},
		"anomalous before":    {Device{Phase: Updated, Began: 1100 * second, Done: 1200 * second, Heard: now, Gap: gap, Anomaly: 1050 * second}, rolloutspec.Census{Told: 1, Proven: 1, Fresh: rolloutspec.Cohort{Devices: 1}}},
		"anomalous since":     {Device{Phase: Updated, Began: 1100 * second, Done: 1200 * second, Heard: now, Gap: gap, Anomaly: 1199 * second}, rolloutspec.Census{Told: 1, Proven: 1, Fresh: rolloutspec.Cohort{Devices: 1, Anomalous: 1}}},
		"died a stage ago":    {Device{Phase: Updated, Done: second, Heard: 2 * second, Gap: gap}, rolloutspec.Census{Told: 1, Absent: 1}},
		"reports hourly":      {Device{Phase: Updated, Done: 1100 * second, Heard: 1100 * second, Gap: 3600 * second}, rolloutspec.Census{Told: 1, Pending: 1, Fresh: rolloutspec.Cohort{Devices: 1}}},
		"sends no telemetry":  {Device{Phase: Updated, Done: 1100 * second, Blind: true}, rolloutspec.Census{Told: 1, Proven: 1, Fresh: rolloutspec.Cohort{Devices: 1, Blind: 1}}},
	} {
		var got rolloutspec.Census
		if Count(&got, &c.Device, &rules, now); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestChancesAreThoseOfTheTextbooks(t *testing.T) {
	for _, c := range []struct{ got, want float64 }{
		{fisher(4, 4, 0, 4), 1.0 / 70}, {fisher(3, 4, 1, 4), 17.0 / 70}, // the lady tasting tea
		{binomial(8, 10, 0.5), 56.0 / 1024}, {binomial(1, 100_000, 0.5), 1},
	} {
		if math.Abs(c.got-c.want) > 1e-6 {
			t.Errorf("got %v, want %v", c.got, c.want)
		}
	}
}

// play runs the stages of a rollout in which devices turn anomalous at random moments: usual of all in the course of a stage,
// and faulty of the updated ones beside that. It is judged after every single one, which is as often as can be.
func play(rng *rand.Rand, fleet int, stages []int, usual, faulty float64) (worst Outcome, updated int) {
	for _, upTo := range stages {
		cohorts := [3]rolloutspec.Cohort{{Devices: upTo - updated}, {Devices: updated}, {Devices: fleet - upTo}}
		var events []int
		for i, c := range cohorts {
			for range c.Devices {
				if rng.Float64() < usual || i == 0 && rng.Float64() < faulty {
					events = append(events, i)
				}
			}
		}
		rng.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
		updated = upTo
		last := Pass
		for _, i := range events {
			cohorts[i].Anomalous++
			if last = Judge(settled(cohorts[0], cohorts[1], cohorts[2]), &rules).Outcome; last == Halt {
				return Halt, updated
			}
		}
		worst = max(worst, last)
	}
	return worst, updated
}

// The detectors aim at one false alarm a month: 0.001 of the devices in a stage of 45 minutes, 0.03 in one of a day.
func TestFalseAlarms(t *testing.T) {
	testenv.Long(t)
	for _, fleet := range [][]int{{2, 5, 20}, {5, 20, 200}, {10, 100, 1000}} {
		for _, usual := range []float64{0.001, 0.03, 0.2} {
			rng := rand.New(rand.NewPCG(1, uint64(fleet[2])))
			rollouts := min(2000, int(40_000/(usual*float64(fleet[2])))) // a second for all
			var outcomes [Halt + 1]int
			for range rollouts {
				worst, _ := play(rng, fleet[2], fleet, usual, 0)
				outcomes[worst]++
			}
			halted, held := 100*float64(outcomes[Halt])/float64(rollouts), 100*float64(outcomes[Doubt])/float64(rollouts)
			t.Logf("stages %v, %4.1f %% anomalous anyway: of %d good rollouts %.2f %% halted, %.2f %% held", fleet, 100*usual, rollouts, halted, held)
			if limit := map[bool]float64{true: 0.5, false: 2}[usual < 0.1]; halted > limit || held > 8 {
				t.Errorf("stages %v, usual %v: more than %v %% halted, or 8 %% held", fleet, usual, limit)
			}
		}
	}
}

func TestBadFirmwareIsHaltedBeforeItReachesAll(t *testing.T) {
	const rollouts = 500
	for _, c := range []struct{ faulty, canary, early float64 }{{1, 100, 100}, {0.5, 85, 100}, {0.2, 15, 98}} {
		rng := rand.New(rand.NewPCG(2, 2))
		var canary, early float64
		for range rollouts {
			if worst, updated := play(rng, 1000, []int{10, 100, 1000}, 0.001, c.faulty); worst == Halt {
				canary, early = canary+100*float64(count(updated == 10))/rollouts, early+100*float64(count(updated <= 100))/rollouts
			}
		}
		t.Logf("a fault in %3.0f %% of the devices: %.1f %% halted at 10 of 1000, %.1f %% by 100", 100*c.faulty, canary, early)
		if canary < c.canary-1e-6 || early < c.early-1e-6 {
			t.Errorf("fault in %v: want at least %v %% and %v %%", c.faulty, c.canary, c.early)
		}
	}
}
