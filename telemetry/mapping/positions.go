package mapping

import (
	"fmt"
	"regexp"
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
	remedy       string
}

// positionsMax bounds the elements that are checked in one payload.
const positionsMax = 64

func (p *position) key() uint64 { return xxh3.HashStringSeed(p.name, xxh3.HashString(p.device)) }

func (p *position) describeChange() string {
	return fmt.Sprintf("%.60s is named by its position, but its %.40s has changed to %.40s: add %s: [%.40s] to the rule", p.name, p.field, p.value, p.remedy, p.field)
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
		return c.identified(join(list, spelling(id)), key, keys, v, depth)
	}
	return c.positioned(join(list, place), "list_by", place == "0", keys, v, depth)
}

// member adds a value of an object. Numbered keys, such as DS18B20-1, are positions too.
func (c *context) member(parent, key string, keys []string, v gjson.Result, depth int) (err error) {
	name := join(parent, key)
	if !v.IsObject() || depth > nestingMax || c.rule.spoken(keys) {
		return c.flatten(name, keys, v, depth)
	}
	for _, field := range c.rule.nameBy {
		if id := member(v, field); id.Str != "" || id.Type == gjson.Number {
			return c.identified(join(join(parent, numberedSuffix.ReplaceAllString(key, "")), spelling(id)), field, keys, v, depth)
		}
	}
	if key == "" || key[len(key)-1]-'0' > 9 || !numberedSuffix.MatchString(key) {
		return c.flatten(name, keys, v, depth)
	}
	return c.positioned(name, "name_by", false, keys, v, depth)
}

var numberedSuffix = regexp.MustCompile(`[-_ ][0-9]+$`)

// identified adds the values of an object whose name has the value of one of its fields.
func (c *context) identified(name, field string, keys []string, v gjson.Result, depth int) (err error) {
	name = c.rule.qualified(name, v)
	v.ForEach(func(k, value gjson.Result) bool {
		if k.Str != field {
			err = c.flatten(join(name, k.Str), append(keys, k.Str), value, depth+1)
		}
		return err == nil
	})
	return err
}

// positioned adds an object that is named by its position, and notes its identifier. remedy is the key of the rule that would use it.
func (c *context) positioned(name, remedy string, explain bool, keys []string, v gjson.Result, depth int) error {
	before := len(c.readings)
	err := c.flatten(name, keys, v, depth)
	if len(c.readings) == before || len(c.positions) == positionsMax {
		return err
	}
	id := identifierOf(v)
	if id.key != "" && !slices.ContainsFunc(c.rule.seriesBy, func(q qualifier) bool { return q.key == id.key }) {
		c.positions = append(c.positions, position{c.device, name, id.key, spelling(id.Result), remedy})
		if explain {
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
