package mapping

import (
	"fmt"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/internal/lib/collision"
	"github.com/sluice-iot/sluice/telemetry"
)

// qualifier is a field of series_by. Its value becomes part of the names of the readings beside it.
type qualifier struct {
	key   string
	usual literals // add nothing to the names
}

func (p *reader) seriesBy(n ast.Node) (out []qualifier) {
	if m, ok := n.(*ast.MappingNode); ok {
		for _, pair := range m.Values {
			out = append(out, qualifier{scalar(pair.Key), p.literals(pair.Value)})
		}
		return out
	}
	for _, item := range p.list(n) {
		out = append(out, qualifier{key: p.text(item)})
	}
	return out
}

// qualified returns the prefix for the readings of an object.
func (r *rule) qualified(name string, object gjson.Result) string {
	for _, q := range r.seriesBy {
		if v := member(object, q.key); (v.Type == gjson.Number || v.Str != "") && !q.usual.contain(v) {
			name = join(name, spelling(v))
		}
	}
	return name
}

// sourcedReading is a reading with the object that it came from.
type sourcedReading struct {
	at      collision.Instant
	reading reading
	object  string // JSON
	key     string // of the object under each
}

const (
	// sourcedMax and sourceFieldsMax bound the work for one payload.
	sourcedMax      = 1024
	sourceFieldsMax = 32
)

func (c *context) keepSources() {
	if !c.keepsAll && !c.payload.IsArray() && c.rule.each == nil {
		return
	}
	key := ""
	if n := len(c.keys); n > 0 && c.rule.each[n-1].any && strings.Trim(c.keys[n-1], "0123456789") != "" {
		key = c.keys[n-1]
	}
	for _, r := range c.readings[:min(len(c.readings), sourcedMax-len(c.sourced))] {
		at := collision.Instant{Device: c.device, Sensor: r.name, Time: r.time}
		c.sourced = append(c.sourced, sourcedReading{at, r, c.object.Raw, key})
	}
}

// checkSources only reports. Unlike an import, a device cannot be asked, and withholding its readings would lose them.
func (m *Mapper) checkSources(c *context, msg *Message) {
	if msg.merges == nil && m.Merged != nil && len(c.positions) > 0 {
		m.checkPositions(c, msg.Topic)
	}
	switch {
	case msg.merges != nil:
		msg.merges.addPositions(c)
		msg.merges.add(c, msg.Topic)
	case m.Merged != nil && c.repeatsInstant():
		var merges Merges
		merges.add(c, msg.Topic)
		if found := merges.detector.Find(); found != nil {
			m.Merged(found.Device, msg.Topic, describeCollision(found))
		}
	}
}

func (c *context) repeatsInstant() bool {
	seen := make(map[collision.Instant]bool, len(c.sourced))
	for i := range c.sourced {
		seen[c.sourced[i].at] = true
	}
	return len(seen) < len(c.sourced)
}

// Merges finds the sources that rules would merge into one series, across messages. The zero value is ready for use.
type Merges struct {
	detector  collision.Detector
	payloads  int64
	positions *positionCache
	moved     error // about the first position whose identifier has changed
}

// Explain is Mapper.Explain, and includes the message in the check.
func (g *Merges) Explain(m *Mapper, msg Message) Explanation {
	msg.merges = g
	return m.Explain(msg)
}

// MergeRemedy says how a rule separates sources.
const MergeRemedy = "put it into the rule's device or series_by, or list it under values if the rows belong to one series"

// Err names the field that separates conflicting readings, if there is one.
func (g *Merges) Err() error {
	if found := g.detector.Find(); found != nil {
		return fmt.Errorf("device %s: %s: %s", found.Device, describeCollision(found), MergeRemedy)
	}
	return g.moved
}

func describeCollision(c *collision.Collision) string {
	return fmt.Sprintf("%.60s is both %.24s and %.24s at one time, and %.70s separates these values", c.Sensor, c.Values[0], c.Values[1], c.Field)
}

func (g *Merges) add(c *context, topic string) {
	g.payloads++
	var fields collision.Fields
	for i := range c.sourced {
		s := &c.sourced[i]
		if i == 0 || s.object != c.sourced[i-1].object || s.key != c.sourced[i-1].key {
			fields = collision.Fields{
				{Name: "the topic", Role: collision.Ignored}:          topic,
				{Name: "the key under each", Role: collision.Ignored}: s.key,
			}
			c.rule.addFields(fields, nil, gjson.Parse(s.object))
		}
		at := s.at
		if at.Time <= 0 { // each payload has its own time of receipt
			at.Time = -g.payloads
		}
		value := s.reading.json + s.reading.text
		if value == "" {
			value = string(s.reading.v.AppendJSON(nil))
		}
		g.detector.Add(at, value, fields)
	}
}

// addFields adds the texts and integers below v, to which keys lead.
func (r *rule) addFields(fields collision.Fields, keys []string, v gjson.Result) {
	if v.IsObject() && len(keys) < nestingMax {
		v.ForEach(func(k, value gjson.Result) bool {
			r.addFields(fields, append(keys, k.Str), value)
			return len(fields) < sourceFieldsMax
		})
		return
	}
	if len(keys) == 0 || v.Type != gjson.String && (v.Type != gjson.Number || strings.ContainsAny(v.Raw, ".eE")) {
		return
	}
	if role, ok := r.collisionRole(keys, v); ok {
		path := strings.Join(keys, ".")
		fields[collision.Field{Name: "the field " + path, Role: role, Sensor: path}] = spelling(v)
	}
}

// collisionRole returns false for a field that cannot name a source.
func (r *rule) collisionRole(keys []string, v gjson.Result) (collision.Role, bool) {
	key := strings.ToLower(keys[len(keys)-1])
	role := roleOf(key)
	switch {
	case telemetry.IsTimeName(key) || slices.Contains([]string{"seq", "sequence", "offset", "age"}, key): // successive samples
		return collision.Accepted, true
	case role >= roleValue || r.spoken(keys) && !slices.ContainsFunc(r.leaveOut, func(l []string) bool { return matches(l, keys) }):
		return 0, false
	case role != roleOther || strings.Contains(key, "serial") || strings.HasSuffix(key, "id") || v.Type == gjson.String && r.all == nil:
		return collision.Ignored, true
	}
	return collision.Measured, r.time != nil // without times, a list may be successive samples
}
