package machine

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/telemetry"
)

// The times of these tests are hours after epoch2026.
const historyHour = 3_600_000_000

func newHistoryRig(t *testing.T) *rig {
	r := newRig(t)
	return r
}

func (r *rig) reportAttribute(hour int, key, value string) {
	r.block(telemetry.Message{
		Device: "d", Time: epoch2026 + int64(hour)*historyHour, Received: epoch2026 + 9000*historyHour,
		Attributes: []telemetry.Attribute{{Key: key, Value: value}},
	})
}

// attributeHistory lists the earliest value and the changes, after a snapshot.
func (r *rig) attributeHistory(t *testing.T, key string) string {
	t.Helper()
	var list []string
	err := restoreMachine(t, r.snapshotBytes()).Catalog().Attributes(t.Context(), []string{"d"}, []string{key}, true, func(_ int, from int64, values []string) {
		if list = append(list, values[0]); len(list) > 1 {
			list[len(list)-1] += fmt.Sprint("@", (from-epoch2026)/historyHour)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(list, " ")
}

func TestAttributeHistoryDoesNotDependOnTheOrderOfArrival(t *testing.T) {
	for seed := range uint64(30) {
		r, sites := newHistoryRig(t), "aaabbbbcdd"
		for _, hour := range rand.New(rand.NewPCG(seed, 0)).Perm(len(sites)) {
			r.reportAttribute(hour, "site", sites[hour:hour+1])
		}
		if got, want := r.attributeHistory(t, "site"), " a@0 b@3 c@7 d@8"; got != want {
			t.Fatalf("seed %d: got %q, want %q", seed, got, want)
		}
	}
}

func TestBacklogWithinAValueLeavesItsReturnUnknown(t *testing.T) {
	for _, backlog := range [][]int{{3, 4, 5}, {5, 4, 3}} {
		r := newHistoryRig(t)
		for _, hour := range []int{0, 8, 9} {
			r.reportAttribute(hour, "site", "depot")
		}
		for _, hour := range backlog {
			r.reportAttribute(hour, "site", "field")
		}
		if got, want := r.attributeHistory(t, "site"), " depot@0 field@3 (unknown)@5 depot@9"; got != want {
			t.Errorf("backlog %v: got %q, want %q", backlog, got, want)
		}
	}
}

func TestOperatorsChangeTheHistoryWhenTheyAct(t *testing.T) {
	r := newHistoryRig(t)
	for hour, values := range [][]string{{"a"}, {"a"}, {"b"}, nil} {
		p := putOf(byte(hour), "d", values...)
		p.Received += int64(hour) * historyHour
		r.put(p)
	}
	r.reportAttribute(4, "model", "x")
	for i, was := range []string{"", "cold"} {
		p, _ := attributes.Regroup("d", was, "cold", was == "", epoch2026+int64(5+i)*historyHour)
		r.request(p.Request())
	}
	for key, want := range map[string]string{"k0": "a b@2 @3", telemetry.FleetGroup: " cold@5 @6"} {
		if got := r.attributeHistory(t, key); got != want {
			t.Errorf("%s: got %q, want %q", key, got, want)
		}
	}
}

func TestAttributeHistoryIsBoundedAndCharged(t *testing.T) {
	for hoursApart, bytesMax := range map[int]int{1: 400, 24: 9000} {
		r := newHistoryRig(t)
		r.reportAttribute(0, "site", "a")
		r.reportAttribute(1, "site", "b")
		for i := range 300 {
			r.reportAttribute(i*hoursApart, "job", fmt.Sprint(i))
		}
		bytes := r.attributes.Bytes(0)
		if bytes > bytesMax || bytes < bytesMax/2 || r.devices.Budget.Charged < int64(bytes) {
			t.Errorf("changes every %d h take %d bytes and are charged %d, want nearly %d", hoursApart, bytes, r.devices.Budget.Charged, bytesMax)
		}
		if site, job := r.attributeHistory(t, "site"), r.attributeHistory(t, "job"); site != " a@0 b@1" || !strings.HasPrefix(job, attributes.Unknown) {
			t.Errorf("changes every %d h: site is %q and job %.40q, want only the start of job unknown", hoursApart, site, job)
		}
	}
}

func TestAttributesBeforeTheUpgradeAreUnknown(t *testing.T) {
	r := newRigAt(t, feature.Safeguards-1)
	r.reportAttribute(0, "site", "a")
	if err := r.Catalog().Attributes(t.Context(), nil, nil, true, nil); err == nil {
		t.Error("the history was read before it is recorded")
	}
	r.now = epoch2026 + 2*historyHour
	r.entry(FeatureEntry(feature.Safeguards))
	r.reportAttribute(3, "site", "b")
	if got, want := r.attributeHistory(t, "site"), "(unknown) a@2 b@3"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
