package mapping

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/telemetry"
)

// This file implements the keys that LoRaWAN uplinks need: history, largest and encoded.

// record is a list element with its own time.
type record struct {
	prefix  string // of its sensors
	timeKey string // "" if the element is no record
	time    int64
}

// genericList matches the names of lists that say nothing about the measurement.
var genericList = regexp.MustCompile(`(?i)^(histor(y|ic|ical)_?(data)?|(data_?)?logs?|data|records|measurements|readings|samples|values)$`)

// historyOf finds the records of a list. Their readings continue the live series, unless the name of the list, a field
// of the record or equal times show that they belong to different sensors.
func (c *context) historyOf(name string, keys []string, elements []gjson.Result) []record {
	if !c.rule.history {
		return nil
	}
	if len(keys) > 0 && genericList.MatchString(keys[len(keys)-1]) {
		name = strings.TrimSuffix(strings.TrimSuffix(name, keys[len(keys)-1]), ".")
	}
	type identity struct {
		prefix, fields string
		time           int64
	}
	records, first := make([]record, len(elements)), map[identity]string{}
	for i, element := range elements {
		if !element.IsObject() {
			continue
		}
		records[i] = c.recordOf(name, element)
		id := identity{records[i].prefix, element.Get("@keys").Raw, records[i].time}
		if raw, seen := first[id]; !seen {
			first[id] = element.Raw
		} else if raw != element.Raw {
			records[i].prefix = join(id.prefix, strconv.Itoa(i))
		}
	}
	return records
}

func (c *context) recordOf(name string, element gjson.Result) record {
	r := record{prefix: name}
	element.ForEach(func(k, v gjson.Result) bool {
		if namesSource(k.Str, v) && len(r.prefix) <= telemetry.NameBytesMax {
			r.prefix = join(r.prefix, spelling(v))
		} else if r.timeKey == "" && roleOf(k.Str) == roleTime {
			if t, known, _ := telemetry.TimeOf([]byte(v.Raw), c.rule.zone, c.received); known {
				r.timeKey, r.time = k.Str, t
			}
		}
		return true
	})
	return r
}

func namesSource(key string, v gjson.Result) bool {
	return v.Type != gjson.JSON && slices.Contains([]string{"channel", "ch", "probe", "sensor", "sensorid", "name"}, strings.ToLower(separators.Replace(key)))
}

// record adds the fields of a record.
func (c *context) record(r *record, keys []string, element gjson.Result, depth int) (err error) {
	defer func(outer scope) { c.scope = outer }(c.scope)
	c.time, c.paired = r.time, true
	element.ForEach(func(k, v gjson.Result) bool {
		name := join(r.prefix, k.Str)
		if k.Str == "value" && r.prefix != "" {
			name = r.prefix
		}
		if k.Str != r.timeKey && !namesSource(k.Str, v) {
			err = c.flatten(name, append(keys, k.Str), v, depth+1)
		}
		return err == nil
	})
	return err
}

// in finds the value in the current message.
func (v *value) in(c *context) (found gjson.Result) {
	if !v.largest {
		return firstOf(v.from, c)
	}
	zeros := slices.ContainsFunc(v.zeroIf, func(p path) bool { return largest(c.object, p.steps, false).Exists() })
	for i := 0; i < len(v.from) && found.Type == gjson.Null; i++ {
		p := &v.from[i]
		if !p.whole {
			found = largest(c.object, p.steps, zeros)
			continue
		}
		if _, known := c.whole[p]; !known {
			if c.whole == nil {
				c.whole = map[*path]gjson.Result{}
			}
			c.whole[p] = largest(c.payload, p.steps, zeros)
		}
		found = c.whole[p]
	}
	return found
}

// largest returns the largest number at a path in which * is any element. With zeros, an object without the last
// field counts as 0, which the JSON encoding of Protobuf omits.
func largest(v gjson.Result, steps []string, zeros bool) (best gjson.Result) {
	switch {
	case len(steps) == 0 && v.Type == gjson.Number:
		return v
	case len(steps) == 0 || v.Type != gjson.JSON:
		return best
	case zeros && len(steps) == 1 && steps[0] != "*" && !member(v, steps[0]).Exists():
		return gjson.Parse("0")
	case steps[0] != "*":
		return largest(member(v, steps[0]), steps[1:], zeros)
	}
	v.ForEach(func(_, element gjson.Result) bool {
		if x := largest(element, steps[1:], zeros); x.Exists() && (!best.Exists() || x.Num > best.Num) {
			best = x
		}
		return true
	})
	return best
}

var errUndecoded = errors.New("the payload was not decoded: check the device's payload formatter or codec")

// undecoded reports a message that has only the encoded form of its readings.
func (c *context) undecoded() error {
	if firstOf(c.rule.encoded, c).Str != "" && firstOf(c.rule.all, c).Type == gjson.Null {
		return errUndecoded
	}
	return nil
}
