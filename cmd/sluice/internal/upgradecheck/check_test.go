package upgradecheck

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device/health"
)

// routes has responses by path. An empty response is a refusal, "404" is that status, and other paths return an empty object.
type routes map[string]string

func (responses routes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch body, found := responses[strings.TrimPrefix(r.URL.Path, "/api/v1/")]; {
	case r.Method != http.MethodGet, found && body == "":
		w.WriteHeader(http.StatusForbidden)
	case body == "404":
		w.WriteHeader(http.StatusNotFound)
	case found:
		io.WriteString(w, body)
	default:
		io.WriteString(w, "{}")
	}
}

func (responses routes) report(t *testing.T, level uint32) string {
	server := httptest.NewServer(responses)
	defer server.Close()
	cl, err := client.New(client.Config{URL: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	status := &v1.Status{FeatureLevel: level, Nodes: []v1.Node{{ID: "n0", FeatureLevel: level}}}
	var out strings.Builder
	Run(t.Context(), Config{}, cl, status).Print(&out)
	return out.String()
}

func withRule(document string) routes {
	return routes{"backup": fmt.Sprintf(`{"settings":{%q:{"r":%q}}}`, health.Settings, `{"severity":60,`+document+`}`)}
}

func withMeanings(spec string) routes {
	return routes{"settings/compatibility": `{"settings":[{"kind":"compatibility","spec":` + spec + `}]}`}
}

func withMapping(name, text string) routes {
	return routes{"mappings": fmt.Sprintf(`{"mappings":[{"name":%q}]}`, name), "mappings/" + name: text}
}

func TestFindings(t *testing.T) {
	const previous = feature.Minimum
	policy := routes{"policies": `{"policies":[{"name":"p"}]}`, "policies/p": "rules: [{typo: 1}]"}
	agents := routes{"sites": `{"sites":[{"id":"old","version":"v1.0.0"},{"id":"own","version":"dev"},{"id":"recent","version":"1.10.0"}]}`}
	for name, c := range map[string]struct {
		level          uint32
		responses      routes
		want, unwanted string
	}{
		"empty cluster":       {previous, nil, "0 to fix first, 0 to review, 1 unchecked", "failed"},
		"level too low":       {previous - 1, policy, "STOP cluster\n", "policy"},
		"invalid policy":      {previous, policy, "STOP policy p\n", "failed"},
		"unknown policies":    {previous, routes{"policies": ""}, "STOP policy\n  The check failed", "REVIEW"},
		"invalid mapping":     {previous, withMapping("m", "rules: [{typo: 1}]"), "STOP mapping m\n", "failed"},
		"invalid rule":        {previous, withRule(`"version":3,"condition":"t >"`), "REVIEW rule r\n", "failed"},
		"valid rule":          {previous, withRule(`"version":3,"condition":"t > 1"`), "0 to review", "failed"},
		"token of a viewer":   {previous, routes{"backup": ""}, "UNCHECKED rule\n", "STOP"},
		"old agent":           {previous, agents, "REVIEW agent old\n", "agent recent"},
		"unknown agent":       {previous, agents, "UNCHECKED agent own\n", "failed"},
		"cleared meaning":     {previous, withMeanings(`{"ignore_null":false}`), "0 to review", "compatibility"},
		"unreadable meanings": {previous, routes{"settings/compatibility": ""}, "UNCHECKED compatibility\n  The check failed", "STOP"},
		"an upgraded node":    {previous, routes{"settings/compatibility": "404"}, "Only a node of version 1.3", "failed"},
		"an upgraded cluster": {previous + 1, routes{"settings/compatibility": "404"}, "1 unchecked", "compatibility"},
	} {
		if got := c.responses.report(t, c.level); !strings.Contains(got, c.want) || strings.Contains(got, c.unwanted) {
			t.Errorf("%s: want %q, and not %q:\n%s", name, c.want, c.unwanted, got)
		}
	}
}

func TestEachKeptMeaningIsReported(t *testing.T) {
	for field, withholds := range map[string]bool{
		"act_on_every_alert":       true,
		"evaluate_future_readings": true,
		"ignore_planned_values":    true,
		"ignore_null":              true,
		"narrow_group_access":      false,
		"exact_sensor_names":       false,
		"exact_names_in_readings":  false,
		"adaptive_state_lookback":  false,
		"skip_missing_values":      false,
		"literal_references":       false,
		"fewer_confirmations":      false,
		"restore_without_hold":     false,
	} {
		got := withMeanings(fmt.Sprintf("{%q:true}", field)).report(t, feature.Minimum)
		if !strings.Contains(got, "REVIEW compatibility "+field+"\n") || !strings.Contains(got, "0 to fix first, 1 to review") {
			t.Errorf("%s: want one finding to review:\n%s", field, got)
		}
		if strings.Contains(got, "until they are saved again") != withholds {
			t.Errorf("%s: want a warning about withheld actions: %t\n%s", field, withholds, got)
		}
	}
}
