package machine

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/telemetry"
)

// TestDevicesAreSelectedInTheShard evaluates expressions over the state that
// entries made, across more devices than are looked at in one go.
func TestDevicesAreSelectedInTheShard(t *testing.T) {
	r := newRig(t)
	const n = 3*devicesAtOnce + 5
	for i := range n {
		id := fmt.Sprintf("d%04d", i)
		p := attributes.Put{Received: epoch2026 + int64(i)*second, Device: id, Attributes: []telemetry.Attribute{{Key: "firmware", Value: fmt.Sprint(i)}, {Key: "model", Value: fmt.Sprintf("x%d", i%3)}}}
		if err, ok := r.request(p.Request()).(error); ok {
			t.Fatal(err)
		}
	}
	all := devices{r.state}
	for text, want := range map[string]int{
		`attributes.model = "x1"`:                               (n + 1) / 3,
		`attributes.firmware < 10`:                              10,
		`attributes.serial != "1"`:                              n,
		`last_seen >= -10s`:                                     11,
		`id > "d0010" and attributes.firmware in (7, 107, 108)`: 2,
	} {
		where, err := filter.Parse(text, time.UnixMicro(epoch2026+(n-1)*second))
		if err != nil {
			t.Fatal(err)
		}
		var got []Device
		for after := ""; ; {
			page := all.list(&sync.Mutex{}, &DeviceQuery{After: after, Limit: 5}, &selection{where: where})
			got = append(got, page...)
			if len(page) < 5 {
				break
			}
			after = page[4].ID
		}
		if len(got) != want {
			t.Errorf("%s selects %d devices, want %d", text, len(got), want)
		}
		for i := 1; i < len(got); i++ {
			if got[i-1].ID >= got[i].ID {
				t.Errorf("%s: %s before %s", text, got[i-1].ID, got[i].ID)
			}
		}
	}
	if got := all.list(&sync.Mutex{}, &DeviceQuery{Limit: n + 1}, &selection{}); len(got) != n {
		t.Errorf("%d devices without a condition, want %d", len(got), n)
	}
}

// The first ones are found without an index, in whatever order devices have come.
func TestSearchListsAndCountsTheSameAsSortingAll(t *testing.T) {
	r := newRig(t)
	site := map[string]string{}
	for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(5 * devicesAtOnce) {
		id := fmt.Sprintf("Pump-%d", i)
		site[id] = [...]string{"Oslo", "Göteborg", "Kiruna"}[i%3]
		p := attributes.Put{Received: epoch2026, Device: id, Attributes: []telemetry.Attribute{{Key: "site", Value: site[id]}}}
		if err, ok := r.request(p.Request()).(error); ok {
			t.Fatal(err)
		}
	}
	all := devices{r.state}
	for _, search := range []string{"", "pump-12", "GÖTEBORG", "oslo p-7", "site", "pump-1279"} {
		var want []string
		for _, id := range slices.Sorted(maps.Keys(site)) {
			if !slices.ContainsFunc(strings.Fields(strings.ToLower(search)), func(w string) bool { return !strings.Contains(strings.ToLower(id+" "+site[id]), w) }) {
				want = append(want, id)
			}
		}
		for _, limit := range []int{7, 300, 10_000} {
			q := DeviceQuery{Search: search, Limit: limit, Registered: true}
			sel, err := q.selection()
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for full := true; full; {
				page := all.list(&sync.Mutex{}, &q, &sel)
				for _, d := range page {
					got, q.After = append(got, d.ID), d.ID
				}
				full = len(page) == limit
			}
			if n := all.count(&sync.Mutex{}, &sel); !slices.Equal(got, want) || n != len(want) {
				t.Errorf("%q by %d: %d listed, %d counted, want %d", search, limit, len(got), n, len(want))
			}
		}
	}
	r.request(Delete([]string{"Pump-7", "Pump-900"}, false))
	if n := all.count(&sync.Mutex{}, &selection{}); n != len(site)-2 {
		t.Errorf("%d of %d are counted after two were deleted", n, len(site))
	}
}

func TestGroupsAreListedWithoutOtherFields(t *testing.T) {
	r := newRig(t)
	join, _ := attributes.Regroup("a", "", "north", true, epoch2026)
	model := []telemetry.Attribute{{Key: "model", Value: "x"}}
	for _, p := range []attributes.Put{{Received: epoch2026, Device: "a", Attributes: model}, {Received: epoch2026, Device: "b", Attributes: model}, *join} {
		if err, ok := r.request(p.Request()).(error); ok {
			t.Fatal(err)
		}
	}
	response, err := devices{r.state}.Query(&sync.Mutex{}, fmt.Appendf(nil, `{"Limit":9,"Tell":%d}`, TellGroups))
	var got []Device
	want := []Device{{ID: "a", Attributes: join.Attributes}, {ID: "b"}}
	if err != nil || json.Unmarshal(response, &got) != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %s, %v; want %+v", response, err, want)
	}
}
