package console

import (
	"net/http"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

func TestSitesInTroubleComeFirstAndTheirTextIsEscaped(t *testing.T) {
	list := []v1.Site{{ID: "a", State: v1.SiteNew}, {
		ID: "b", State: v1.SiteOffline, Backlog: 12345, Version: "<i>", LastContact: 1e15, Alerts: []string{"site_offline"},
		Problems: []string{"<b>modbus"}, Losses: []v1.SiteLoss{{Reason: "dropped", Messages: 4321, Detail: "<u>"}},
	}}
	b := newSite(t, rbac.Viewer).with(Routes{
		"GET /api/v1/sites":   answering(v1.SiteList{Sites: list}),
		"GET /api/v1/sites/b": answering(list[1]),
	}).browser(rbac.None)
	if page := b.get("/gateways").has(http.StatusOK, "12,345", "&lt;i&gt;").body; strings.Index(page, "/gateways/b") > strings.Index(page, "/gateways/a") {
		t.Error("the site with an alert is not listed first")
	}
	b.get("/gateways/b").has(http.StatusOK, "&lt;b&gt;modbus", "4,321", "&lt;u&gt;")
}
