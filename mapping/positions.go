package mapping

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/tidwall/gjson"
	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/telemetry"
)

// A list element that carries an identifier is named by its position unless the rule has list_by, because installed mappings
// must keep their series. That merges two sources as soon as the list changes, which this file detects.

// position is a list element that has an identifier, but is named by its position.
type position struct {
	device, name string
	field, value string
}

// positionsMax bounds the elements that are checked in one payload.
const positionsMax = 64

func (p *position) key() uint64 { return xxh3.HashStringSeed(p.name, xxh3.HashString(p.device)) }

func (p *position) describeChange() string {
	return fmt.Sprintf("%.60s is named by its position, but its %.40s has changed to %.40s: add list_by: [%.40s] to the rule", p.name, p.field, p.value, p.field)
}

// identifierOf returns the field that names the source of an element. The ID of a record, which differs every time, is none.
func identifierOf(element gjson.Result) (found field) {
	var id field
	timed := false
	element.ForEach(func(k, v gjson.Result) bool {
		key := strings.ToLower(separators.Replace(k.Str))
		switch role := roleOf(key); {
		case v.Str == "" && v.Type != gjson.Number:
		case role == roleName && v.Str != "", strings.Contains(key, "serial"), key == "sn", key == "mac", key == "deviceid", key == "deveui":
			found = field{k.Str, v}
		case role == roleID:
			id = field{k.Str, v}
		default:
			timed = timed || telemetry.IsTimeName(k.Str)
		}
		return found.key == ""
	})
	if found.key == "" && !timed {
		return id
	}
	return found
}

// element adds an element of a list that is neither a pair nor a record.
func (c *context) element(list, place string, keys []string, v gjson.Result, depth int) (err error) {
	if !v.IsObject() || depth > nestingMax {
		return c.flatten(join(list, place), keys, v, depth)
	}
	for _, key := range c.rule.listBy {
		id := member(v, key)
		if id.Str == "" && id.Type != gjson.Number {
			continue
		}
		name := c.rule.qualified(join(list, spelling(id)), v)
		v.ForEach(func(k, value gjson.Result) bool {
			if k.Str != key {
				err = c.flatten(join(name, k.Str), append(keys, k.Str), value, depth+1)
			}
			return err == nil
		})
		return err
	}
	before := len(c.readings)
	err = c.flatten(join(list, place), keys, v, depth)
	if len(c.readings) == before || len(c.positions) == positionsMax {
		return err
	}
	id := identifierOf(v)
	if id.key != "" && !slices.ContainsFunc(c.rule.seriesBy, func(q qualifier) bool { return q.key == id.key }) {
		c.positions = append(c.positions, position{c.device, join(list, place), id.key, spelling(id.Result)})
		if place == "0" {
			c.leftOut(strings.Join(append(slices.Clip(keys), id.key), "."), "not part of the name, so the position names the element: see list_by")
		}
	}
	return err
}

// positionSlots take 512 KiB. A larger fleet shares them, so a change is noticed for some of its devices.
const positionSlots = 1 << 16

// positionCache remembers the latest identifier of positions: 32 bits of the hash of each.
type positionCache [positionSlots]atomic.Uint64

// changes records an identifier, and reports whether the position had another before.
func (s *positionCache) changes(p *position) bool {
	key := p.key()
	entry := key&^(1<<32-1) | xxh3.HashString(p.value)>>32
	old := s[key%positionSlots].Swap(entry)
	return old != entry && old>>32 == entry>>32
}

func (m *Mapper) checkPositions(c *context, topic string) {
	if m.positions.Load() == nil {
		m.positions.CompareAndSwap(nil, new(positionCache))
	}
	reported := false
	for i := range c.positions {
		if p := &c.positions[i]; m.positions.Load().changes(p) && !reported {
			m.Merged(p.device, topic, p.describeChange())
			reported = true
		}
	}
}

func (g *Merges) addPositions(c *context) {
	for i := range c.positions {
		if g.positions == nil {
			g.positions = new(positionCache)
		}
		if p := &c.positions[i]; g.positions.changes(p) && g.moved == nil {
			g.moved = fmt.Errorf("device %s: %s", p.device, p.describeChange())
		}
	}
}

// listIdentifiers returns the fields by which the elements of the lists below a value should be named.
func listIdentifiers(keys []string, v gjson.Result, depth int) []string {
	v.ForEach(func(_, child gjson.Result) bool {
		if v.IsArray() && child.IsObject() {
			_, isPair := (&context{rule: &rule{}}).pairOf(nil, child)
			if id := identifierOf(child); id.key != "" && !isPair && !slices.Contains(keys, id.key) {
				keys = append(keys, id.key)
			}
		}
		if child.Type == gjson.JSON && depth < nestingMax {
			keys = listIdentifiers(keys, child, depth+1)
		}
		return true
	})
	return keys
}
