package mapping

import (
	"slices"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/sparkplug"
)

// literals are values listed in a rule. Numbers match by value, and words in any case.
type literals []string

func (l literals) contain(v gjson.Result) bool {
	if len(l) == 0 {
		return false
	}
	return slices.Contains(l, canonical(spelling(v)))
}

func canonical(text string) string {
	text = strings.TrimSpace(text)
	if v, _ := telemetry.TextValue("", text); isReading(v) {
		return strconv.FormatFloat(v.Float64(), 'g', -1, 64)
	}
	if f, err := strconv.ParseFloat(text, 64); err == nil {
		return strconv.FormatFloat(f, 'g', -1, 64)
	}
	return strings.ToLower(text)
}

func (p *reader) literals(n ast.Node) (out literals) {
	for _, item := range p.list(n) {
		out = append(out, canonical(p.text(item)))
	}
	return out
}

// qualityCodes interprets a quality field; ok is false for an unknown code.
type qualityCodes func(v gjson.Result) (s telemetry.Status, ok bool)

func (p *reader) qualityCodes(n ast.Node) qualityCodes {
	if list, ok := n.(*ast.SequenceNode); ok && len(list.Values) > 0 {
		good := p.literals(n)
		return func(v gjson.Result) (telemetry.Status, bool) {
			if good.contain(v) {
				return telemetry.StatusGood, true
			}
			return telemetry.StatusBad, true
		}
	}
	switch scalar(n) {
	case "opcda":
		return opcDAQuality
	case "opcua":
		return opcUAQuality
	}
	p.wrong(n, "quality_codes: use opcda, opcua, or a list of the good codes, such as [0, ok]")
	return nil
}

// plainQuality reads words and booleans. A number needs a convention: 0 is good in OPC UA and bad in OPC Classic.
func plainQuality(v gjson.Result) (telemetry.Status, bool) {
	switch strings.ToLower(spelling(v)) {
	case "true":
		return telemetry.StatusGood, true
	case "false":
		return telemetry.StatusBad, true
	}
	return telemetry.ParseStatus(v.Str)
}

func opcDAQuality(v gjson.Result) (telemetry.Status, bool) {
	if code, ok := codeOf(v); ok {
		return sparkplug.StatusOf(code), true
	}
	return plainQuality(v)
}

// probableOPCDAQuality reads a list in which all values may have failed. Only earlier messages indicate the convention.
func probableOPCDAQuality(v gjson.Result) (telemetry.Status, bool) {
	if code, ok := codeOf(v); ok && sparkplug.StatusOf(code) != telemetry.StatusGood {
		return telemetry.StatusUncertain, true
	}
	return opcDAQuality(v)
}

func opcUAQuality(v gjson.Result) (telemetry.Status, bool) {
	if v.IsObject() {
		if v = firstMember(v, "Code", "Symbol", "value"); v.Type == gjson.Null {
			return telemetry.StatusGood, true // the encoding omits a code of 0
		}
	}
	if code, ok := codeOf(v); ok {
		return telemetry.StatusOfOPCUA(code), true
	}
	return plainQuality(v)
}

// codeOf reads a signed, unsigned or hexadecimal code.
func codeOf(v gjson.Result) (uint32, bool) {
	text, base := strings.TrimSuffix(spelling(v), ".0"), 10
	if digits, ok := strings.CutPrefix(text, "0x"); ok {
		text, base = digits, 16
	}
	code, err := strconv.ParseInt(text, base, 33)
	return uint32(code), err == nil
}

// statusAt returns the quality in a field that the rule names, or the quality of the message if the field is absent.
func (c *context) statusAt(paths []path) telemetry.Status {
	v := firstOf(paths, c)
	if v.Type == gjson.Null {
		return c.status
	}
	codes := c.rule.codes
	if codes == nil {
		codes = opcDAQuality
	}
	s, ok := codes(v)
	if !ok {
		c.leftOut("quality", shown(spelling(v))+" is unknown and counts as uncertain: list the good codes under quality_codes")
		return telemetry.StatusUncertain
	}
	return s
}
