package console

import (
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/store"
)

func TestValuesHaveTheColourOfTheirThresholdAndLinkToTheirDevice(t *testing.T) {
	s := newSite(t, rbac.Viewer)
	for device, value := range map[string]float64{"cold": -40, "fine": -20, "mild": -12, "warm": 3} {
		s.cluster.Insert(device, store.Point{Time: 1e6, Received: 1e6, Sensor: "t", Value: value})
	}
	b := s.browser(rbac.None)
	for _, kind := range []string{"type=value", "type=table", "type=table&agg=max&top=10&from=1970-01-01&to=1970-01-02"} {
		b.get("/explore/panel?sensor=t&warning_below=-30&warning_above=-15&critical_above=0&"+kind).has(http.StatusOK,
			`"warn" title="warning: below -30">-40<`, `"ok">-20<`, `"warn" title="warning: above -15">-12<`, `"bad" title="critical: above 0">3<`,
			`href="/devices/warm"`)
	}
	b.get("/explore/panel?sensor=t&type=value").has(http.StatusOK, `!class="ok"`)
}

func TestLinesMoveToTheRightAxisWithTheirUnit(t *testing.T) {
	s := newSite(t, rbac.Viewer)
	s.cluster.Insert("d", store.Point{Time: 1e6, Received: 1e6, Sensor: "h", Value: 50}, store.Point{Time: 1e6, Received: 1e6, Sensor: "t", Value: 20})
	b := s.browser(rbac.None)
	const path = "/explore/lines?sensor=t&sensor=h&from=1970-01-01&to=1970-01-02&unit=C&right_unit=rh&critical_above=30&right_axis="
	for _, name := range []string{"h", "d+h"} {
		b.get(path+name).has(http.StatusOK, `50]],"unit":"rh","right":true}`, `20]],"unit":"C"}`, `"value":30,"critical":true`, "!No series is on")
	}
	b.get(path+"typo").has(http.StatusOK, "No series is on the right axis", `!"right":true`)
	b.get("/explore/lines?sensor=t&devices=all").has(http.StatusOK, "Leave the devices empty")
}

func TestAutomaticBarsBeginAtLocalMidnight(t *testing.T) {
	p, err := validPanelOf(url.Values{"sensor": {"t"}, "type": {"bars"}, "tz": {"America/Chicago"}, "from": {"2026-01-10T15:00:00Z"}, "to": {"2026-02-09"}})
	must(t, err)
	w, err := bucketWindow(&p)
	if want := time.Date(2026, 1, 10, 6, 0, 0, 0, time.UTC); err != nil || !w.from.Equal(want) || w.step != 24*time.Hour {
		t.Errorf("got %v in steps of %v, %v, want days from %v", w.from.UTC(), w.step, err, want)
	}
}

func TestDatesApplyToThePlotAndTimelineOfADevice(t *testing.T) {
	s := newSite(t, rbac.Viewer)
	s.cluster.Insert("d", store.Point{Time: 1e6, Received: 1e6, Sensor: "t", Value: 1}, store.Point{Time: 200_000e6, Received: 1e6, Sensor: "t", Value: 47})
	b := s.browser(rbac.None)
	const day = "/devices/d?period=1h&from=1970-01-01&to=1970-01-02"
	b.get(day).has(http.StatusOK, `chosen&#34;:{&#34;from&#34;:0,&#34;to&#34;:86400000,&#34;fixed&#34;:true}`, `value="1970-01-02T00:00:00"`)
	b.get(day+"&view=timeline").has(http.StatusOK, `data-to="1970-01-02T00:00:00.000000Z"`, `title="1"`, `!title="47"`)
	b.get("/devices/d?from=1970-01-02&to=1970-01-01").has(http.StatusBadRequest, "is not before its end")
	b.get("/devices/d/readings?to=1970-01-02T10:30:00.000Z").has(http.StatusOK, `value="1970-01-02T10:30:00"`)
}

func TestTimesInTextsBecomeElements(t *testing.T) {
	const element = `<time datetime="2026-01-23T15:24:46.000Z">2026-01-23 15:24:46 UTC</time>`
	for text, want := range map[any]string{
		"<b> since 2026-01-23T15:24:46Z.":         "&lt;b&gt; since " + element + ".",
		"2026-01-23 15:24:46 UTC":                 element,
		"2026-13-23T15:24:46Z":                    "2026-13-23T15:24:46Z",
		code("use `--from 2026-01-23T15:24:46Z`"): "use <code>--from 2026-01-23T15:24:46Z</code>",
	} {
		if got := dated(text); string(got) != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
	siteWith(t, v1.Status{ClusterID: "c", AlarmDetails: []v1.Alarm{{Text: "gateway g has been offline since 2026-01-23T15:24:46Z"}}}).get("/").has(http.StatusOK, element)
}

func TestOverviewShowsFullnessAndPromisesNoSecondLoss(t *testing.T) {
	status := v1.Status{
		ClusterID: "c", ZoneSafe: true, Tolerance: v1.ToleratesZone,
		Headroom: &v1.Headroom{AfterZoneLoss: v1.HeadroomLimit{Ratio: 0.89}},
		Storage:  &v1.Storage{Bytes: new(int64(3 << 30)), Retention: "30d"},
		Nodes: []v1.Node{
			{ID: "n0", Resources: &v1.NodeResources{DiskBytes: 100 << 30, DiskFreeBytes: 90 << 30, MemoryBytes: 700 << 20, MemoryLimit: 1 << 30}},
			{ID: "n1", Resources: &v1.NodeResources{DiskBytes: 100 << 30, DiskFreeBytes: 25 << 30, MemoryBytes: 800 << 20, MemoryLimit: 4 << 30}},
			{ID: "n2"},
		},
	}
	siteWith(t, status).get("/").has(http.StatusOK, "3.0 GiB", "<dd>30d", "<dd>75 %", "25 GiB</span> free on n1", "1.0 GiB</span> on n0", "89 %", "!write-risk")
	for tolerance, want := range map[v1.Tolerance]string{v1.ToleratesNothing: "Another loss stops writes", v1.WritesStopped: "Writes have stopped"} {
		status.Tolerance = tolerance
		siteWith(t, status).get("/").has(http.StatusOK, want, "!89 %")
	}
}

func TestOnlySlowListsOfSensorsAreShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lists sensorLists
		reads := 0
		share := func(key string, takes time.Duration) string {
			got := lists.share(key, nil, func() fleetSensors {
				reads++
				time.Sleep(takes)
				return fleetSensors{names: []string{key}}
			})
			return strings.Join(got.names, ",")
		}
		wantReads := func(what string, want int) {
			t.Helper()
			if reads != want {
				t.Fatalf("%s: %d reads, want %d", what, reads, want)
			}
		}
		share("all", time.Millisecond)
		share("all", time.Millisecond)
		wantReads("a fast list", 2)

		var visitors sync.WaitGroup
		for range 5 {
			visitors.Go(func() { share("all", time.Second) })
		}
		visitors.Wait()
		time.Sleep(time.Minute)
		share("all", time.Second)
		wantReads("a slow list", 3)
		if got := share("north", time.Second); got != "north" {
			t.Errorf("a team got the list %q", got)
		}
		time.Sleep(time.Minute)
		share("all", time.Second)
		wantReads("an expired list", 5)
	})
}
