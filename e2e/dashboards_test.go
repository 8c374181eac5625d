package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestDashboardIsBuiltAndSharedOnTheCommandLine(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) {
		o := closedNode(t)
		viewer := team{operatorAt: o}.with("viewer --role viewer")
		o.run(0, "", "dashboard add Kühlhaus --sensor t --sensor h --right-axis h --critical-above -15 --width full", "panel 1 added")
		o.run(0, "", "dashboard add Kühlhaus --promql max(t) --type value --period 24h", "panel 2 added")
		o.run(1, "", "dashboard add Kühlhaus --sensor t --width huge")
		viewer.run(1, "", "dashboard add Kühlhaus --sensor t")
		viewer.run(0, "", "dashboard list", "/dashboards/K%C3%BChlhaus")
		shown := o.run(0, "", "dashboard show Kühlhaus", "critical_above: -15", "max(t)")
		o.run(0, shown, "apply --check -f -")

		link := viewer.run(0, "", "dashboard link Kühlhaus --from 2026-01-23 --to 2026-01-24")
		route := "GET " + strings.TrimPrefix(strings.TrimSpace(link), o.node.URL())
		page := viewer.expect(http.StatusOK, route, "", "width-full", "critical_above=-15&amp;from=2026-01-23T00%3A00%3A00")
		if strings.Contains(page, "/explore/panel?period") {
			t.Errorf("a panel keeps its saved period:\n%s", page)
		}
		viewer.expect(http.StatusBadRequest, "GET /dashboards/Kühlhaus?from=noon", "", "not a valid time", "data-lines")
		viewer.run(1, "", "dashboard link Kühlhaus --var site=Oslo")
		o.run(0, "", "dashboard delete Kühlhaus", "deleted")
		viewer.run(1, "", "dashboard link Kühlhaus")
	})
}

func TestExploreOffersTheSensorsOfAllReadableDevices(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) {
		o := closedNode(t)
		var lines, north strings.Builder
		for i := range 250 {
			fmt.Fprintf(&lines, `{"device_id":"freezer-%d","sensors":{"temperature":-19,"probe%[1]d":1}}`+"\n", i)
			fmt.Fprintf(&north, " freezer-%d", i)
		}
		for i := range 3 {
			fmt.Fprintf(&lines, `{"device_id":"room-%d","sensors":{"co2":600}}`+"\n", i)
		}
		fmt.Fprintf(&lines, `{"device_id":"vault","sensors":{%q:1}}`, marker)
		post(t, o.node, lines.String())
		o.run(0, "", "group add north room-1"+north.String())

		_, page := requestAs(t, newToken(t, o.node, "all --role viewer"), "GET", o.node.URL()+"/explore", "")
		wants(t, "Explore", page, `name="sensor" value="temperature"`, `name="sensor" value="co2"`, `<option value="`+marker, `<option value="probe99"`)
		team{operatorAt: o}.with("north --role viewer --group north").expect(http.StatusOK, "GET /explore", "", `value="co2"`, `value="probe99"`)
	})
}

func TestStatusShowsFullnessAndWarnsBeforeWritesStop(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) {
		nodes := testcluster.Start(t).Nodes()
		post(t, nodes[0], `{"device_id":"pump","sensors":{"rpm":1450}}`)
		testenv.Eventually(t, "the status counts the stored reading", func() bool {
			st, err := clientOf(t, nodes[0]).Status(t.Context())
			return err == nil && st.Storage.Bytes != nil && *st.Storage.Bytes > 0
		})
		eventuallyPrints(t, nodes[0], "status", "in Parquet files", "retention forever", "usage n2", "after the loss of a zone")
		for i, want := range []string{"another loss stops writes", "writes have stopped"} {
			if err := nodes[2-i].Kill(); err != nil {
				t.Fatal(err)
			}
			var status string
			testenv.Eventually(t, "the status says "+want, func() bool {
				status, _, _ = try(t, "status", "--api", nodes[0].URL())
				return strings.Contains(status, want)
			})
			if strings.Contains(status, "after the loss of a zone") {
				t.Errorf("with %d zones down, the status promises room:\n%s", i+1, status)
			}
		}
	})
}
