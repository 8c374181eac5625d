package console

import (
	"cmp"
	"slices"
	"strconv"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// defaultSeverity is that of a rule without one.
const defaultSeverity = 60

// route is a receiver that gets the alerts of a rule.
type route struct {
	Name string
	Only string // the part of its match that the form does not decide
}

func (f ruleForm) routes(receivers []v1.Receiver) (out []route) {
	name := cmp.Or(f.text("rule"), f.text("name"))
	severity, _ := strconv.ParseFloat(f.text("severity"), 64) // saving reports a mistake
	for i := range receivers {
		m := receivers[i].Match
		if cmp.Or(severity, defaultSeverity) < m.SeverityMin || len(m.Kinds) > 0 && !slices.Contains(m.Kinds, string(telemetry.AlertRule)) {
			continue
		}
		if name != "" {
			if !alertlog.Selects(m.Rules, name) || !alertlog.Selects(m.Causes, anomalies.RulePrefix+name) {
				continue
			}
			m.Rules = nil
			m.Causes = nil
		}
		m.SeverityMin = 0
		m.Kinds = nil
		r := route{Name: receivers[i].Name}
		if rest := m.String(); rest != (v1.AlertMatcher{}).String() {
			r.Only = rest
		}
		out = append(out, r)
	}
	return out
}
