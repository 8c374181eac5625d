package filter

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// ParseSelector is Parse for an expression that uses only id, groups and attributes. Its result for a device changes only
// when one of its Attributes does.
func ParseSelector(text string) (*Expression, error) {
	p := parser{lexer: lexer{text: text}, selector: true}
	return p.parse()
}

// Attributes are the keys of those that the expression uses.
func (e *Expression) Attributes() []string { return slices.Clone(e.attributes) }

// checkSelector rejects the next field if a selector cannot use it.
func (p *parser) checkSelector() error {
	t := p.token
	if !p.selector || t.kind == tokenWord && (t.text == "id" || t.text == "group" || t.text == "exists" ||
		strings.HasPrefix(t.text, "attributes.") || strings.HasPrefix(t.text, telemetry.FleetPrefix)) {
		return nil
	}
	return p.expected(fmt.Sprintf("id, group, attributes.NAME or %sNAME", telemetry.FleetPrefix))
}

// Groups returns the groups that the expression names with =, != or in.
func (e *Expression) Groups() []string { return groupsIn(e.root) }

func groupsIn(nodes ...node) (names []string) {
	for _, n := range nodes {
		switch n := n.(type) {
		case anyOf:
			names = append(names, groupsIn(n...)...)
		case allOf:
			names = append(names, groupsIn(n...)...)
		case not:
			names = append(names, groupsIn(n.of)...)
		case *comparison:
			for _, v := range n.values {
				if n.of.key == telemetry.FleetGroup && !v.numeric && (n.op == "=" || n.op == "!=") {
					names = append(names, v.text)
				}
			}
		}
	}
	return names
}
