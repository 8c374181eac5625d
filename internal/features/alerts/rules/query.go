package rules

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/nearest"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/sensor"
)

// The first byte of a query.
const (
	askText   = 't'
	askStatus = 's'
	askSurvey = 'v'
	askGaps   = 'g'
	askReview = 'r'
	askDigest = 'd'
)

const (
	// devicesAtOnce are examined while entries wait: about 100 us.
	devicesAtOnce = 256
	// namesMax bounds the sensor names that a shard offers as corrections.
	namesMax = 1000
)

// DigestQuery asks for the Digest of the shard's rules.
func DigestQuery() []byte { return []byte{askDigest} }

// Digest identifies a set of documents.
func Digest(texts map[string]string) string {
	var sum uint64
	for name, text := range texts {
		sum += xxhash.Sum64String(name + " " + text)
	}
	return strconv.FormatUint(sum, 16)
}

// StatusQuery asks for the Status of each rule, as a JSON object.
func StatusQuery() []byte { return []byte{askStatus} }

// SurveyQuery asks for the Survey of a rule, as JSON. The rule need not be installed.
func SurveyQuery(r *Rule) []byte { return append([]byte{askSurvey}, r.Text...) }

// Counters count since the rule was created.
type Counters struct {
	Missed        uint64 // conditions that ended while the list of anomalies was full
	Actions       uint64
	ActionsFailed uint64
	Error         string // of the latest failed action
	ErrorTime     int64
}

// Status is the state of a rule in a shard, or in several.
type Status struct {
	Counters
	Pending, Firing int      // devices
	Learning        int      // devices for which a forecast rule has too few samples
	Full            bool     // some are pending while the list of anomalies is full
	Reported        []string // the sensors of the rule that any device has
	Unswept         int      `json:",omitempty"` // devices whose values from before the latest edit are still to be evaluated

	Muted      int           `json:",omitempty"` // devices whose alert an operator has marked as normal
	MutedFirst []MutedDevice `json:",omitempty"`
}

// Add adds the status of another shard.
func (s *Status) Add(other *Status) {
	s.Unswept += other.Unswept
	s.addMuted(other.Muted, other.MutedFirst...)
	s.Missed, s.Actions, s.ActionsFailed = s.Missed+other.Missed, s.Actions+other.Actions, s.ActionsFailed+other.ActionsFailed
	if other.Error != "" && other.ErrorTime >= s.ErrorTime {
		s.Error, s.ErrorTime = other.Error, other.ErrorTime
	}
	s.Pending, s.Firing, s.Full = s.Pending+other.Pending, s.Firing+other.Firing, s.Full || other.Full
	s.Learning, s.Reported = s.Learning+other.Learning, union(s.Reported, other.Reported)
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// Query implements device.Component.
func (s *State) Query(lock sync.Locker, request []byte) ([]byte, error) {
	if len(request) == 0 {
		return nil, format.Unknown("rules query")
	}
	switch rest := string(request[1:]); request[0] {
	case askText:
		lock.Lock()
		defer lock.Unlock()
		return []byte(s.index.texts[rest]), nil
	case askDigest:
		lock.Lock()
		x := s.index
		lock.Unlock()
		return []byte(Digest(x.texts)), nil
	case askStatus:
		return json.Marshal(s.status(lock))
	case askGaps:
		var q GapQuery
		if err := json.Unmarshal(request[1:], &q); err != nil || q.Limit < 0 {
			return nil, fmt.Errorf("%w: query for unevaluated devices", device.ErrInvalid)
		}
		return json.Marshal(s.gaps(lock, &q))
	case askCoverage:
		return s.answerCoverage(lock, request[1:])
	case askReview:
		return s.answerReview(lock, request[1:])
	case askSurvey:
		r, err := Parse("survey", rest)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", device.ErrInvalid, err)
		}
		return json.Marshal(s.survey(lock, r))
	default:
		return nil, format.Unknown("rules query %d", request[0])
	}
}

// eachDevice holds the lock for some devices at a time.
func (s *State) eachDevice(lock sync.Locker, visit func(dev uint32)) {
	for dev, more := uint32(0), true; more; {
		lock.Lock()
		n := s.deps.Devices.Devices.Len()
		for end := min(dev+devicesAtOnce, n); dev < end; dev++ {
			if s.id(dev) != "" {
				visit(dev)
			}
		}
		more = dev < n
		lock.Unlock()
	}
}

// eachSensor calls visit for the sensors of a device. One that has reported both numbers and texts comes twice.
func (s *State) eachSensor(dev uint32, visit func(name string, isText bool)) {
	g := s.deps.Devices
	for n := range g.EachSeries(dev) {
		visit(g.Name(g.Series.Peek(n).Sensor), false)
	}
	for _, text := range s.deps.Texts.Of(dev) {
		visit(text.Name, true)
	}
	for _, o := range s.of(dev).overrides {
		if known(&o.value) {
			visit(o.name, o.value.IsText)
		}
	}
}

// baseName returns the sensor of a series, without its tags.
func (s *State) baseName(name string) string {
	if !s.replaysWithoutAlerting() {
		name, _, _ = strings.Cut(name, "{")
	}
	return name
}

func (s *State) status(lock sync.Locker) map[string]*Status {
	out, reported := map[string]*Status{}, map[string]bool{}
	lock.Lock()
	x := s.index
	for name, r := range s.rules {
		out[name] = &Status{Counters: r.counters, Reported: r.Sensors()}
	}
	for _, r := range x.swept {
		out[r.Name].Unswept = int(r.unswept)
	}
	lock.Unlock()
	s.eachDevice(lock, func(dev uint32) {
		if len(reported) < len(x.sensors) {
			s.eachSensor(dev, func(name string, _ bool) {
				for _, name := range [...]string{name, s.baseName(name)} {
					if x.sensors[name] {
						reported[name] = true
					}
				}
			})
		}
		s.countMuted(dev, out)
		if dev >= s.devices.Len() {
			return
		}
		for _, t := range s.devices.Peek(dev).trends {
			if status := out[t.rule.Name]; status != nil && t.line.span == 0 {
				status.Learning++
			}
		}
		d := s.devices.Peek(dev)
		for i, t := range d.tracks {
			switch status := out[t.rule.Name]; {
			case status == nil: // created meanwhile
			case i > 0 && d.tracks[i-1].rule == t.rule: // a device counts once
			case !slices.ContainsFunc(d.tracksOf(t.rule), func(t track) bool { return t.phase >= firing }):
				status.Pending++
				status.Full = status.Full || s.room(dev, &t) != anomalies.HasRoom
			default:
				status.Firing++
			}
		}
	})
	for _, status := range out {
		status.Reported = slices.DeleteFunc(status.Reported, func(name string) bool { return !reported[name] })
	}
	return out
}

// Survey is what the devices that a rule selects have reported so far.
type Survey struct {
	Selected       int      // devices
	Unset          int      // of these, the devices that lack an attribute or shadow value of the rule
	Devices        []string // up to SurveyDevicesMax+1 of them that have a sensor of the rule
	Numbers, Texts []string // the sensors of the rule, by the type of their readings
	Others         []string // some other sensors
}

// SurveyDevicesMax bounds the devices that are read one by one.
const SurveyDevicesMax = 10_000

// Add adds the survey of another shard.
func (v *Survey) Add(other *Survey) {
	v.Unset += other.Unset
	v.Selected, v.Devices = v.Selected+other.Selected, append(v.Devices, other.Devices...)
	v.Numbers, v.Texts, v.Others = union(v.Numbers, other.Numbers), union(v.Texts, other.Texts), union(v.Others, other.Others)
}

// Targets returns all devices that a rule selects and that have one of its sensors.
func (s *State) Targets(lock sync.Locker, r *Rule) (targets Targets) {
	names := seriesNames{}
	s.eachDevice(lock, func(dev uint32) {
		if !s.selects(r, dev) {
			return
		}
		t := target{id: s.id(dev)}
		s.eachSensor(dev, func(name string, _ bool) {
			if r.reads(names.parse(name)) && !slices.Contains(t.series, name) {
				t.series = append(t.series, name)
			}
		})
		if len(t.series) > 0 {
			t.values = s.deviceInputs(dev, r)
			if r.NoData > 0 || r.watchesByDefault() {
				t.waits = s.waits(dev, r, t.series)
			}
			if r.UsesIncrease() {
				t.declared = map[string]*sensor.Declaration{}
				for _, name := range t.series {
					t.declared[name] = s.deps.Sensors.Of(dev, name)
				}
			}
			targets = append(targets, t)
		}
	})
	slices.SortFunc(targets, func(a, b target) int { return strings.Compare(a.id, b.id) })
	return slices.CompactFunc(targets, func(a, b target) bool { return a.id == b.id })
}

func (s *State) survey(lock sync.Locker, r *Rule) Survey {
	v := newSurveyor(r)
	s.eachDevice(lock, func(dev uint32) {
		if s.selects(r, dev) && v.visit(s, dev) && len(v.Devices) <= SurveyDevicesMax {
			v.Devices = append(v.Devices, s.id(dev))
		}
	})
	return v.result()
}

// surveyor collects a Survey.
type surveyor struct {
	Survey
	rule                   *Rule
	sensors                []string
	numbers, texts, others map[string]bool
}

func newSurveyor(r *Rule) *surveyor {
	return &surveyor{rule: r, sensors: r.Sensors(), numbers: map[string]bool{}, texts: map[string]bool{}, others: map[string]bool{}}
}

// visit adds a selected device, and reports whether it has a sensor of the rule.
func (v *surveyor) visit(s *State, dev uint32) (has bool) {
	v.count(s, dev)
	s.eachSensor(dev, func(name string, isText bool) {
		if !slices.Contains(v.sensors, name) {
			name = s.baseName(name)
		}
		switch {
		case !slices.Contains(v.sensors, name):
			if len(v.others) < namesMax {
				v.others[name] = true
			}
			return
		case isText:
			v.texts[name] = true
		default:
			v.numbers[name] = true
		}
		has = true
	})
	return has
}

// count is visit without the sensors.
func (v *surveyor) count(s *State, dev uint32) {
	v.Selected++
	for i := range v.rule.inputs {
		if in := &v.rule.inputs[i]; in.isStatic() && in.Required && !known(new(s.deviceInput(dev, in, 0))) {
			v.Unset++
			return
		}
	}
}

// foundAll reports whether the sensors of further devices cannot change the warnings.
func (v *surveyor) foundAll() bool {
	for i := range v.rule.inputs {
		if in := &v.rule.inputs[i]; in.Kind == filter.InputMeasure || in.series != nil && in.Text && !v.texts[in.Key] {
			return false
		}
	}
	return len(v.numbers) == len(v.sensors)
}

func (v *surveyor) result() Survey {
	v.Numbers = slices.Sorted(maps.Keys(v.numbers))
	v.Texts = slices.Sorted(maps.Keys(v.texts))
	v.Others = slices.Sorted(maps.Keys(v.others))
	return v.Survey
}

// Warnings returns the reasons why a rule may never fire or clear on the surveyed devices.
func (v *Survey) Warnings(r *Rule) (out []string) {
	devices := "device"
	if r.devices != nil {
		if devices = "selected device"; v.Selected == 0 {
			return []string{"no device matches " + r.Devices}
		}
	}
	if v.Unset > 0 {
		out = append(out, fmt.Sprintf("%d of %d devices lack an attribute or shadow value of the rule: coalesce(VALUE, DEFAULT) sets a default", v.Unset, v.Selected))
	}
	for i, in := range r.inputs {
		sensor, warning := in.Key, ""
		switch numbers, texts := slices.Contains(v.Numbers, sensor), slices.Contains(v.Texts, sensor); {
		case in.Kind == filter.InputMeasure && !in.isGauge() && slices.Contains(v.Others, r.sensors[i]):
			warning = fmt.Sprintf("%s is the health field: write sensors.%[1]s for the sensor of that name", r.sensors[i])
		case in.series == nil:
		case !numbers && !texts:
			warning = fmt.Sprintf("no %s has reported the sensor %q", devices, sensor)
			if len(v.Others) > 0 {
				warning += fmt.Sprintf("; the closest name is %q", nearest.Name(sensor, slices.Values(v.Others)))
			}
			if r.Version != 0 && strings.ContainsAny(sensor, "+-") {
				warning += "; for arithmetic, put spaces around + and -"
			}
		case r.converts && in.Number && in.Text, in.Kind == filter.InputAge:
		case in.Number && !numbers:
			warning = fmt.Sprintf("the sensor %q has reported only texts: compare it with a quoted string", sensor)
		case in.Text && !texts:
			warning = fmt.Sprintf("the sensor %q has reported only numbers or Booleans: compare it with a value without quotes", sensor)
		}
		if warning != "" && !slices.Contains(out, warning) {
			out = append(out, warning)
		}
	}
	return out
}
