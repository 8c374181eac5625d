package mapping

import (
	"slices"

	"github.com/goccy/go-yaml/ast"

	"github.com/sluice-iot/sluice/telemetry"
)

// skipCondition selects events that are about a device, but do not come from it.
type skipCondition struct {
	field  []path
	values literals // "*" is any value
}

func (p *reader) skip(n ast.Node) (out []skipCondition) {
	m, ok := n.(*ast.MappingNode)
	if !ok {
		p.wrong(n, `skip: expected a map of paths to values, such as {event: [ack, log], downlink: "*"}`)
		return nil
	}
	for _, pair := range m.Values {
		out = append(out, skipCondition{field: p.paths(pair.Key), values: p.literals(pair.Value)})
	}
	return out
}

// skips reports whether the current message meets a condition of its rule.
func (c *context) skips() bool {
	return slices.ContainsFunc(c.rule.skip, func(s skipCondition) bool {
		v := firstOf(s.field, c)
		return v.Exists() && (slices.Contains(s.values, "*") || s.values.contain(v))
	})
}

// Skips implements broker.Mapper.
func (m *Mapper) Skips(p *telemetry.Publish) bool {
	x := m.rules.Load()
	if x == nil {
		return false
	}
	r := x.find(p.Topic, true)
	return r != nil && !r.ignore && r.skip != nil && len(p.Payload) > 0
}
