package console

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/store"
)

func TestPanelsFindRareSensorsAndNameOmissions(t *testing.T) {
	s := newSite(t, rbac.Viewer)
	for i := range latestFirstPage + 1 {
		s.cluster.Insert(fmt.Sprintf("d%03d", i), store.Point{Time: 1e6, Received: 1e6, Sensor: "t", Value: 1})
	}
	s.cluster.Insert("last", store.Point{Time: 1e6, Received: 1e6, Sensor: "rare", Value: 47.11})
	b := s.browser(rbac.None)
	for query, want := range map[string][]string{
		"type=value&sensor=rare&unit=bar":    {"47.11", ">bar<", " ago", "!Only the first"},
		"type=value&sensor=t":                {"d011", "!d012", "Only the first 12 devices"},
		"type=table&sensor=t&sensor=rare":    {"d099", "!d100", "Only the first 100 devices"},
		"type=table&sensor=t&devices=nobody": {"No data", "Unknown devices: nobody"},
	} {
		b.get("/explore/panel?"+query).has(http.StatusOK, want...)
	}
}
