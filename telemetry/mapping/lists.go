package mapping

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/telemetry"
)

// A pair is a list element that names its value, such as {"type": "humidity", "value": 40}. Devices vary the order and
// the number of pairs, so the position does not identify a series.
type pair struct {
	name                 string
	time                 int64 // NoTime: that of the message
	value, unit, quality field
	others               []field
}

type field struct {
	key string
	gjson.Result
}

// fieldRole is the meaning of a key of a pair. The roles up to roleQualifier form its name, in this order.
type fieldRole uint8

const (
	roleOther fieldRole = iota
	roleName
	roleType
	roleTypeID // used without a name or type
	roleID     // used unless it may differ in every message
	roleQualifier
	roleValue
	roleUnit
	roleQuality
	roleTime
	roles
)

// namePartsMax bounds the fields of one role in a name, because JSON allows repeated keys.
const namePartsMax = 4

// channelMax is the largest ID that is taken for the number of a sensor instead of that of a record.
const channelMax = 255

var separators = strings.NewReplacer("_", "", "-", "", " ", "")

func roleOf(key string) fieldRole {
	switch strings.ToLower(separators.Replace(key)) {
	case "name", "n", "key", "k", "tag", "tagname", "sensor", "sensorname", "variable", "parameter", "param", "metric", "measurement",
		"measurementname", "measurand", "quantity", "property", "label", "component", "obis":
		return roleName
	case "type", "kind", "sensortype", "valuetype", "measurementtype":
		return roleType
	case "measurementid", "typeid", "code":
		return roleTypeID
	case "id", "sensorid", "tagid", "nodeid", "address", "register":
		return roleID
	case "channel", "ch", "port", "phase", "instance", "location", "index", "idx", "slot", "probe", "depth":
		return roleQualifier
	case "value", "v", "val", "measurementvalue", "sensorvalue", "tagvalue", "reading", "event":
		return roleValue
	case "unit", "units", "u", "uom":
		return roleUnit
	case "quality", "q", "qc", "valid":
		return roleQuality
	case "t", "sourcetimestamp", "measuretime":
		return roleTime
	}
	if telemetry.IsTimeName(key) {
		return roleTime
	}
	return roleOther
}

// isDataType reports whether a type describes the encoding of a value instead of what was measured.
func isDataType(text string) bool {
	switch strings.TrimRight(strings.ToLower(text), "0123456789") {
	case "int", "uint", "integer", "long", "float", "double", "real", "number", "bool", "boolean", "string", "report_telemetry": // the last is SenseCAP's
		return true
	}
	return false
}

// pairOf reads a list element, to which keys lead. Fields that the rule uses or leaves out are ignored.
func (c *context) pairOf(keys []string, v gjson.Result) (p pair, ok bool) {
	p.time = telemetry.NoTime
	if v.IsArray() { // ["humidity", 40]
		name, value := member(v, "0"), member(v, "1")
		p.name, p.value = name.Str, field{"1", value}
		if p.name == "" || value.Type != gjson.Number && !value.IsBool() || member(v, "2").Exists() {
			return p, false
		}
		return p, p.name[0] > '9' // not a time or a number
	}
	var by [roles][]field
	timed, hasComponent := false, member(v, "component").Exists() // only in Shelly's lists is an event the value
	v.ForEach(func(k, value gjson.Result) bool {
		role, at := roleOf(k.Str), append(slices.Clip(keys), k.Str)
		timed = timed || role == roleTime
		switch {
		case c.rule.spoken(at), role <= roleQualifier && role != roleOther && c.rule.inTemplate(at), role == roleType && isDataType(value.Str):
			return true
		case role == roleTime:
			if t, known, _ := telemetry.TimeOf([]byte(value.Raw), c.rule.zone, c.received); known && p.time == telemetry.NoTime {
				p.time = t
				return true
			}
			role = roleOther
		case !role.accepts(value), role >= roleValue && by[role] != nil, len(by[role]) == namePartsMax,
			k.Str == "event" && !hasComponent:
			role = roleOther
		}
		by[role] = append(by[role], field{k.Str, value})
		return true
	})
	if by[roleValue] == nil {
		return p, false
	}
	p.assemble(&by, timed)
	return p, p.name != ""
}

func (r fieldRole) accepts(v gjson.Result) bool {
	switch r {
	case roleName:
		return v.Str != ""
	case roleType, roleTypeID, roleID, roleQualifier:
		return v.Str != "" || v.Type == gjson.Number
	case roleUnit:
		return v.Type == gjson.String
	}
	return true
}

func (p *pair) assemble(by *[roles][]field, timed bool) {
	p.value, p.others = by[roleValue][0], by[roleOther]
	if by[roleUnit] != nil {
		p.unit = by[roleUnit][0]
	}
	if by[roleQuality] != nil {
		p.quality = by[roleQuality][0]
	}
	for role := roleName; role <= roleQualifier; role++ {
		slices.SortStableFunc(by[role], func(a, b field) int { return cmp.Compare(a.key, b.key) })
		for _, f := range by[role] {
			generated := len(f.Str) == 36 && strings.Count(f.Str, "-") == 4 || f.Type == gjson.Number && (f.Num > channelMax || p.name == "")
			ofRow := generated && (timed || by[roleName] != nil) && strings.EqualFold(f.key, "id")
			if role == roleTypeID && p.name != "" || ofRow {
				p.others = append(p.others, f)
			} else {
				p.name = join(p.name, spelling(f.Result))
			}
		}
	}
}

func (f *field) isID() bool { role := roleOf(f.key); return role == roleID || role == roleTypeID }

// labels returns the texts and IDs that may distinguish pairs of one name.
func (p *pair) labels() string {
	var out []string
	for _, f := range p.others {
		if f.isID() || f.Str != "" && !isClock(f.Str) {
			out = append(out, spelling(f.Result))
		}
	}
	slices.Sort(out)
	if p.unit.Str != "" {
		out = append(out, p.unit.Str)
	}
	return strings.Join(out, ".")
}

// survey is what the pairs of one list reveal about each other.
type survey struct {
	labels    map[pairKey]string
	ambiguous map[string]bool // names of simultaneous pairs with different labels
	opcDA     bool            // a pair has OPC Classic's good quality
}

type pairKey struct {
	name string
	time int64
}

func (s *survey) add(p *pair) {
	if s.labels == nil {
		s.labels, s.ambiguous = map[pairKey]string{}, map[string]bool{}
	}
	key, labels := pairKey{p.name, p.time}, p.labels()
	if other, ok := s.labels[key]; ok && other != labels {
		s.ambiguous[p.name] = true
	}
	s.labels[key] = labels
	s.opcDA = s.opcDA || spelling(p.quality.Result) == "192"
}

// surveyMessages surveys a list whose elements are messages. It returns nil if they are not to be read as pairs.
func (c *context) surveyMessages(list gjson.Result) *survey {
	if !list.IsArray() || c.rule.all == nil || c.rule.sensor != nil {
		return nil
	}
	s := &survey{}
	list.ForEach(func(_, v gjson.Result) bool {
		if p, ok := c.pairOf(nil, v); ok {
			c.object = v
			if t := firstOf(c.rule.time, c); t.Type != gjson.Null {
				p.time, _, _ = telemetry.TimeOf([]byte(t.Raw), c.rule.zone, c.received)
			}
			s.add(&p)
		}
		return true
	})
	return s
}

// list adds the elements of an array: pairs under base and their own name, the others under name and their position.
// base differs from name in a nested list.
func (c *context) list(base, name string, keys []string, v gjson.Result, depth int) (err error) {
	var s survey
	pairs, occurrences := map[int]*pair{}, map[pairKey]int{}
	elements := v.Array()
	for i, element := range elements {
		if element.Type != gjson.JSON {
			continue
		}
		if p, ok := c.pairOf(append(keys, strconv.Itoa(i)), element); ok {
			key := pairKey{join(p.name, p.labels()), p.time}
			if occurrences[key]++; occurrences[key] > 1 { // only the order distinguishes them
				p.name = join(p.name, strconv.Itoa(occurrences[key]))
			}
			pairs[i] = &p
			s.add(&p)
		}
	}
	past := c.historyOf(name, keys, elements)
	switch {
	case len(pairs) > 0 || past != nil: // such lists name only the values that are new
	case len(c.rule.listBy) > 0:
		c.noteExtent(name, telemetry.HintKeyedList, len(elements))
	default:
		c.noteExtent(name, telemetry.HintList, len(elements))
	}
	for i := 0; i < len(elements) && err == nil; i++ {
		position := strconv.Itoa(i)
		switch at := append(slices.Clip(keys), position); {
		case c.rule.spoken(at):
		case pairs[i] != nil:
			err = c.pair(base, at, pairs[i], &s, depth+1)
		case past != nil && past[i].timeKey != "":
			err = c.record(&past[i], at, elements[i], depth+1)
		case elements[i].IsArray() && depth < nestingMax:
			err = c.list(base, join(name, position), at, elements[i], depth+1)
		default:
			err = c.element(name, position, at, elements[i], depth+1)
		}
	}
	return err
}

// pair adds the value of a pair, and its other fields as NAME.FIELD.
func (c *context) pair(base string, keys []string, p *pair, s *survey, depth int) error {
	name := join(base, p.name)
	if s.ambiguous[p.name] && p.labels() != "" {
		name = join(name, p.labels())
	}
	if len(name) > telemetry.NameBytesMax { // the scanner reports it
		return c.flatten(name, append(keys, p.value.key), p.value.Result, depth+1)
	}
	defer func(outer scope) { c.scope = outer }(c.scope)
	if c.paired = true; p.time != telemetry.NoTime {
		c.time = p.time
	}
	c.pairQuality(name, p, s)
	if p.unit.Str != "" {
		c.attributes = append(c.attributes, unitOf(name, p.unit.Str))
	}
	err := c.flatten(name, append(keys, p.value.key), p.signed(name), depth+1)
	for _, f := range p.others {
		switch {
		case err != nil:
		case f.isID():
			c.attributes = append(c.attributes, telemetry.Attribute{Key: join(name, f.key), Value: spelling(f.Result)})
		default:
			err = c.flatten(join(name, f.key), append(keys, f.key), f.Result, depth+1)
		}
	}
	return err
}

// signed returns the value, which is negative for a coordinate whose unit is S or W.
func (p *pair) signed(name string) gjson.Result {
	if hemisphere := strings.TrimPrefix(p.unit.Str, "°"); hemisphere == "S" || hemisphere == "W" {
		if v, unit := telemetry.TextValue(name, spelling(p.value.Result)+" "+hemisphere); unit == "" && isReading(v) {
			return gjson.ParseBytes(v.AppendJSON(nil))
		}
	}
	return p.value.Result
}

// pairQuality applies the quality of a pair. One that cannot be interpreted is stored like any other field.
func (c *context) pairQuality(name string, p *pair, s *survey) {
	codes := c.rule.codes
	switch {
	case p.quality.Type == gjson.Null:
		return
	case codes != nil:
	case s.opcDA:
		codes = opcDAQuality
		if !c.rule.sawOPCDA.Load() { // a store on every message would make cores contend for the cache line
			c.rule.sawOPCDA.Store(true)
		}
	case c.rule.sawOPCDA.Load():
		codes = probableOPCDAQuality
	default:
		codes = plainQuality
	}
	if status, ok := codes(p.quality.Result); ok {
		c.status = cmp.Or(status, c.status)
		return
	}
	c.leftOut("quality of "+name, shown(spelling(p.quality.Result))+" is ambiguous: add quality_codes to the rule")
	p.others = append(p.others, p.quality)
}
