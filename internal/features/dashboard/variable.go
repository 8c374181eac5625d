package dashboard

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/shard/query/promql/engine"
)

// The variables that are not attributes. They have the names of their PromQL labels.
const (
	GroupVariable  = "group"
	deviceVariable = "device_id"
)

const (
	variablesMax     = 5 // each lists its values when the page opens
	variableBytesMax = 128
)

func checkVariables(d *v1.Dashboard) error {
	if len(d.Variables) > variablesMax {
		return fmt.Errorf("dashboard %q has %d variables, the limit is %d", d.Name, len(d.Variables), variablesMax)
	}
	for i, name := range d.Variables {
		if !validVariable(name) || slices.Contains(d.Variables[:i], name) {
			return fmt.Errorf("invalid or repeated variable %.140q: use the name of an attribute such as site, or group or device_id", name)
		}
		for j := range d.Panels {
			query := d.Panels[j].PromQL + d.Panels[j].Where
			if strings.Contains(query, `"$`+name+`"`) || strings.Contains(query, "${"+name+"}") {
				return fmt.Errorf("panel %d: remove the condition with $%s: a variable narrows every panel without a placeholder", j+1, name)
			}
		}
	}
	return nil
}

func validVariable(name string) bool {
	if strings.Trim(name, ".") == "" || len(name) > variableBytesMax || name != strings.TrimSpace(name) || name == "__name__" {
		return false
	}
	return !strings.ContainsAny(name, "$,") && !strings.ContainsFunc(name, unicode.IsControl)
}

// Narrow restricts a panel to the devices for which a variable has a value. The value is always compared as a literal.
func Narrow(p *v1.Panel, variable, value string) error {
	if p.PromQL != "" {
		return narrowPromQL(p, variable, value)
	}
	if len(p.Devices) > 0 {
		p.Where = `id in ("` + strings.Join(p.Devices, `","`) + `")` // valid IDs need no escapes
		p.Devices = nil
	}
	if p.Where != "" {
		p.Where = "(" + p.Where + ") and "
	}
	switch variable {
	case GroupVariable:
		p.Where += "group"
	case deviceVariable:
		p.Where += "id"
	default:
		p.Where += "attributes." + Quote(variable)
	}
	p.Where += " = " + Quote(value)
	return nil
}

func narrowPromQL(p *v1.Panel, label, value string) error {
	expr, err := engine.ParseExpr(p.PromQL)
	if err != nil {
		return fmt.Errorf("invalid PromQL: %w", err)
	}
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		if selector, ok := node.(*parser.VectorSelector); ok {
			selector.LabelMatchers = append(selector.LabelMatchers, labels.MustNewMatcher(labels.MatchEqual, label, value))
		}
		return nil
	})
	p.PromQL = expr.String()
	return nil
}

// Quote returns a text as a string of a filter expression.
func Quote(text string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(text) + `"`
}
