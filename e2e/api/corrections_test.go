package api_test

import (
	"maps"
	"testing"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/audit/state/chain"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/testing/testnode"
)

func TestDeletingReadingsNeedsOneSensorAndARange(t *testing.T) {
	n := start(t, httpapi.Config{})
	n.cluster.InsertSeries("d", "s", 1e6, "a", "b", testnode.Bad(0), "c")
	const path = "/api/v1/devices/d/readings?"
	for query, want := range map[string]string{
		"sensor=&from=@0&to=@9":            "sensor is required",
		"sensor=s&sensor=t&from=@0&to=@9":  "specify it once",
		"sensor=s%1Fa&from=@0&to=@9":       "control characters",
		"sensor=s&from=@0":                 "from and to are required",
		"sensor=s&from=&to=@9":             "from and to are required",
		"sensor=s&from=monday&to=@9":       "not a valid time",
		"sensor=s&from=@1&to=@1":           "exclusive",
		"sensor=s&from=@9&to=@0":           "swap",
		"sensor=s&from=@0&to=@9&dry_run=1": "unknown parameter",
	} {
		wantProblem(t, n.do("DELETE", path+query, nil), 400, want)
	}
	r := n.do("DELETE", path+"sensor=s&from=@2&to=@4", nil)
	if got, _ := n.timeline("include=bad"); r.status != 204 || got != "a 1-4 x1, c 4- x1" {
		t.Errorf("status %d, remaining: %s", r.status, got)
	}
}

func TestDeletingReadingsIsAudited(t *testing.T) {
	n, secrets, a := recordedNode(t)
	n.cluster.InsertSeries("d", "s", 1e6, 1.0)
	n.do("DELETE", "/api/v1/devices/d/readings?sensor=s&from=2026-01-01&to=2026-01-02", nil, "Authorization", "Bearer "+secrets[rbac.Operator])
	got, want := a.records(chain.Acts), map[string]string{"sensor": "s", "from": "2026-01-01", "to": "2026-01-02"}
	if len(got) != 1 || got[0].Action != "delete-readings" || got[0].Target != "d" || !maps.Equal(got[0].Details, want) {
		t.Errorf("got %+v, want details %v", got, want)
	}
}
