package upgradecheck

import (
	"fmt"
	"net/http/httptest"
	"testing"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

func TestNodesThatWouldRefuseToStartStopTheUpgrade(t *testing.T) {
	const (
		local    = "127.0.0.1:1"
		network  = "n0.example.net:1"
		open     = `{"key":"http.auth.anonymous","value":"admin"}`
		declared = `{"key":"http.auth.anonymous","value":"admin","replicated":true}`
		none     = `{"key":"http.auth.anonymous","value":"none","replicated":true}`
		oidc     = `,{"key":"http.auth.oidc.issuer","value":"https://id"}`
		issuer   = `,{"key":"mqtt.auth.jwt.issuer","value":"https://id"}`
	)
	for name, c := range map[string]struct {
		address, keys, limit, logins string
		configured                   bool
		stops                        int
	}{
		"open by default":   {network, open, "admin", "off", false, 2},
		"open in the files": {network, open, "admin", "off", true, 0},
		"open by command":   {network, declared, "admin", "learn", false, 0},
		"open for devices":  {network, none, "none", "off", false, 1},
		"closed":            {network, none, "none", "required", false, 0},
		"loopback":          {local, open, "admin", "off", false, 0},
		"open beside OIDC":  {local, open + oidc, "admin", "off", false, 1},
		"no audience":       {network, none + issuer, "none", "required", true, 1},
	} {
		server := httptest.NewServer(routes{
			"cluster/configuration": `{"keys":[` + c.keys + `]}`,
			"security":              fmt.Sprintf(`{"anonymous":%q,"device_logins":%q}`, c.limit, c.logins),
		})
		cl, err := client.New(client.Config{URL: server.URL})
		if err != nil {
			t.Fatal(err)
		}
		node := v1.Node{ID: "n0", FeatureLevel: feature.Minimum, HTTP: c.address, MQTT: c.address}
		report := Run(t.Context(), Config{ConfiguredOpen: c.configured}, cl, &v1.Status{FeatureLevel: feature.Minimum, Nodes: []v1.Node{node}})
		if got := report.Count(Stop); got != c.stops {
			t.Errorf("%s: %d findings stop the upgrade, want %d: %+v", name, got, c.stops, report.Findings)
		}
		cl.Close()
		server.Close()
	}
}
