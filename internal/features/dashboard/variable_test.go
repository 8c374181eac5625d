package dashboard

import (
	"errors"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

func TestNarrowComparesTheValueAsALiteral(t *testing.T) {
	const value, literal = `a"} or \ .*`, `"a\"} or \\ .*"`
	sensors := []string{"t"}
	for _, c := range []struct {
		panel          v1.Panel
		variable, want string
	}{
		{v1.Panel{PromQL: "avg(t) / max(rate(u[5m]))"}, "site", `avg(t{site=X}) / max(rate(u{site=X}[5m]))`},
		{v1.Panel{PromQL: "t # comment"}, "cost centre", `t{"cost centre"=X}`},
		{v1.Panel{PromQL: `{"flow rate"}`}, "site", `{__name__="flow rate",site=X}`},
		{v1.Panel{PromQL: `cpu.idle`}, "site", `cpu.idle{site=X}`},
		{v1.Panel{Sensors: sensors, Where: "anomaly or battery < 5"}, "site", `(anomaly or battery < 5) and attributes."site" = X`},
		{v1.Panel{Sensors: sensors, Devices: []string{"a", "b"}}, "device_id", `(id in ("a","b")) and id = X`},
		{v1.Panel{Sensors: sensors}, "group", `group = X`},
	} {
		err := errors.Join(Narrow(&c.panel, c.variable, value), CheckQuery(&c.panel))
		if got, want := c.panel.PromQL+c.panel.Where, strings.ReplaceAll(c.want, "X", literal); got != want || err != nil {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
}

func TestInvalidVariablesAndTypesAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		`{"variables":["site","site"]}`: "repeated",
		`{"variables":["$site"]}`:       "name of an attribute",
		`{"variables":["site"],"panels":[{"title":"t","promql":"t{site=\"$site\"}"}]}`: "without a placeholder",
		`{"panels":[{"title":"t","promql":"t","type":"pie"}]}`:                         "unknown type",
		`{"panels":[{"title":"t","sensors":["t"],"type":"timeline","agg":"max"}]}`:     "cannot have agg",
	} {
		if err := Check(map[string]string{"d": text}, "d"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
