package rules

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// A review holds the lock for reviewSlice, and then rests for reviewRest.
	reviewSlice = time.Millisecond
	reviewRest  = 500 * time.Microsecond
	// reviewPage ends a response, because a query cannot be cancelled. It includes the rests, which are long on a busy node.
	reviewPage = 500 * time.Millisecond
	// reviewBatch devices are examined between two looks at the clock.
	reviewBatch = 16
)

// ReviewQuery asks what changes of rules and groups would do to the devices as they are now. The response is a Review, as JSON.
type ReviewQuery struct {
	Changes []Change
	Groups  map[string]string // the future telemetry.FleetGroup of the devices whose groups change
	Now     int64
	From    uint32 // Review.Next of the previous response
}

// Change is a rule that changes, or whose devices may.
type Change struct {
	Installed string // its present name; "" for a new rule
	Name      string
	Text      string // "" deletes it
}

// Encode returns the query.
func (q *ReviewQuery) Encode() []byte {
	text, _ := json.Marshal(q) // strings and numbers always encode
	return append([]byte{askReview}, text...)
}

// Review covers some of a shard's devices.
type Review struct {
	Outcomes []Outcome // by position in ReviewQuery.Changes
	Next     uint32    // 0 after the last device
}

// Outcome is the effect of one Change.
type Outcome struct {
	Survey  Survey // of a new or edited rule, without Devices
	Added   Tally  // devices that the rule did not select before
	Opened  Tally  // would get the opening action
	Closed  Tally  // their alerts would close
	Cleared Tally  // those of Closed that would get the clearing action
}

// Tally counts devices.
type Tally struct {
	Count   int    `json:",omitempty"`
	Example string `json:",omitempty"`
}

func (t *Tally) add(other Tally) {
	t.Count += other.Count
	t.Example = cmp.Or(t.Example, other.Example)
}

// Add adds the outcome for other devices.
func (o *Outcome) Add(other *Outcome) {
	o.Survey.Add(&other.Survey)
	o.Added.add(other.Added)
	o.Opened.add(other.Opened)
	o.Closed.add(other.Closed)
	o.Cleared.add(other.Cleared)
}

// candidate is a Change under review.
type candidate struct {
	Outcome
	old      *installed // in the shard; nil for a new rule
	next     *installed // in the trial; nil for a deleted rule
	surveyor *surveyor  // nil unless the rule is new or edited
	cleared  string     // the latest device in Cleared, which may have several alerts
}

// reviewer evaluates rules in a trial state, which shares the shard's devices and changes nothing.
type reviewer struct {
	*ReviewQuery
	shard      *State
	trial      State
	candidates []candidate
	byNumber   []*candidate // in the trial
	byOld      map[*installed]*candidate
	device     perDevice
	loaded     bool // the trial has the values of device
}

// regrouped is a device with other groups.
type regrouped struct {
	filter.Device
	groups string
}

func (d regrouped) Attribute(key string) (string, bool) {
	if key == telemetry.FleetGroup {
		return d.groups, d.groups != ""
	}
	return d.Device.Attribute(key)
}

func (s *State) answerReview(lock sync.Locker, request []byte) ([]byte, error) {
	v := &reviewer{ReviewQuery: &ReviewQuery{}, shard: s, byOld: map[*installed]*candidate{}}
	if err := v.parse(request); err != nil {
		return nil, fmt.Errorf("%w: review of rules: %w", device.ErrInvalid, err)
	}
	lock.Lock()
	edits := v.prepare()
	lock.Unlock()
	var result Review
	if edits {
		result.Next = v.visitAll(lock)
	} else {
		v.visitRegrouped(lock)
	}
	for i := range v.candidates {
		c := &v.candidates[i]
		if c.surveyor != nil {
			c.Survey = c.surveyor.result()
		}
		result.Outcomes = append(result.Outcomes, c.Outcome)
	}
	return json.Marshal(result)
}

func (v *reviewer) parse(request []byte) error {
	if err := json.Unmarshal(request, v.ReviewQuery); err != nil {
		return err
	}
	v.candidates = make([]candidate, len(v.Changes))
	for i, change := range v.Changes {
		if change.Text == "" {
			continue
		}
		r, err := ParseAny(change.Name, change.Text)
		if err != nil {
			return err
		}
		v.candidates[i].next = &installed{Rule: r}
	}
	return nil
}

// prepare builds the trial, and reports whether any rule changes.
func (v *reviewer) prepare() (edits bool) {
	s := v.shard
	v.trial = *s
	v.trial.live = evaluator{}
	v.trial.rules = map[string]*installed{}
	v.trial.deps.Device = func(dev uint32) filter.Device {
		if groups, changes := v.Groups[s.id(dev)]; changes {
			return regrouped{s.deps.Device(dev), groups}
		}
		return s.deps.Device(dev)
	}
	byName := map[string]*candidate{}
	for i := range v.candidates {
		c := &v.candidates[i]
		c.old = s.rules[v.Changes[i].Installed]
		v.byOld[c.old] = c
		if c.next == nil {
			edits = true
			continue
		}
		byName[c.next.Name] = c
		v.trial.rules[c.next.Name] = c.next
		if c.old == nil || c.old.Text != c.next.Text {
			c.surveyor = newSurveyor(c.next.Rule)
			edits = true
		}
	}
	v.trial.reindex()
	for _, r := range v.trial.index.rules {
		v.byNumber = append(v.byNumber, byName[r.Name])
	}
	return edits
}

// visitAll returns Review.Next.
func (v *reviewer) visitAll(lock sync.Locker) uint32 {
	dev := v.From
	for start := time.Now(); dev == v.From || time.Since(start) < reviewPage; {
		lock.Lock()
		total := v.shard.deps.Devices.Devices.Len()
		for began := time.Now(); dev < total; {
			v.visit(dev)
			dev++
			if dev%reviewBatch == 0 && time.Since(began) >= reviewSlice {
				break
			}
		}
		lock.Unlock()
		if dev >= total {
			return 0
		}
		time.Sleep(reviewRest)
	}
	return dev
}

func (v *reviewer) visitRegrouped(lock sync.Locker) {
	for id := range v.Groups {
		lock.Lock()
		if dev, known := v.shard.deps.Devices.Find(id); known {
			v.visit(dev)
		}
		lock.Unlock()
	}
}

func (v *reviewer) visit(dev uint32) {
	s := v.shard
	id := s.id(dev)
	if id == "" {
		return
	}
	if v.trial.renumbered != s.renumbered {
		v.trial.RenumberNames(nil)
		v.trial.renumbered = s.renumbered
	}
	v.device = perDevice{}
	v.loaded = false
	v.trial.fillCache(dev, &v.device)
	_, moves := v.Groups[id]
	d := s.of(dev)
	for i := range d.tracks {
		t := &d.tracks[i]
		if c := v.byOld[t.rule]; c != nil && t.phase >= firing && (moves || c.next == nil || c.surveyor != nil) {
			v.reviewAlert(dev, c, t)
		}
	}
	for number := range v.device.cache.selected.all {
		c := v.byNumber[number]
		switch {
		case c.surveyor == nil:
		case c.surveyor.foundAll():
			c.surveyor.count(s, dev)
		default:
			c.surveyor.visit(s, dev)
		}
		if (moves || c.surveyor != nil) && (c.next.OnOpen != nil || c.next.OnClear != nil) {
			v.reviewAction(dev, c)
		}
	}
}

// reviewAlert finds out whether an open alert would close.
func (v *reviewer) reviewAlert(dev uint32, c *candidate, t *track) {
	one := Tally{1, v.shard.id(dev)}
	if c.next == nil || !v.device.cache.selected.has(c.next.number) || !c.next.describes(t.cause.Sensor) {
		c.Closed.add(one)
		return
	}
	inputs := &v.trial.live.inputs
	if t.phase != firing || v.holds(dev, c, t.progress) || !c.next.ended(inputs) || c.next.undecided(&t.cause, inputs) {
		return
	}
	c.Closed.add(one)
	if c.next.OnClear != nil && !t.quiet && c.cleared != one.Example {
		c.cleared = one.Example
		c.Cleared.add(one)
	}
}

// reviewAction finds out whether a selected device would get an opening action that the present rule does not give it.
func (v *reviewer) reviewAction(dev uint32, c *candidate) {
	s := v.shard
	one := Tally{1, s.id(dev)}
	if s.deps.Anomalies.Muted(s.id(dev)) {
		return
	}
	if c.old == nil || !s.selects(c.old.Rule, dev) {
		c.Added.add(one)
	} else if i, found := s.of(dev).findTrack(c.old); found {
		sooner := c.old.OnOpen == nil || c.next.For < c.old.For || c.next.Schedule != c.old.Schedule || c.next.TimeZone != c.old.TimeZone
		if t := &s.of(dev).tracks[i]; t.phase >= firing || s.otherAlert(dev, t) != nil || !sooner {
			return
		}
	}
	if c.next.OnOpen != nil && v.holdsForAny(dev, c) {
		c.Opened.add(one)
	}
}

// holdsForAny reports whether the condition holds for any set of tags.
func (v *reviewer) holdsForAny(dev uint32, c *candidate) bool {
	if holds := v.holds(dev, c, noProgress); holds || !v.trial.live.tagged {
		return holds
	}
	sets := v.trial.live.seriesOf(c.next.Rule, nil)
	return slices.ContainsFunc(sets, func(tags string) bool { return v.holds(dev, c, progress{tags: tags}) })
}

func (v *reviewer) holds(dev uint32, c *candidate, p progress) bool {
	stored := v.shard.of(dev)
	if !v.loaded {
		v.loaded = true
		v.device.overrides = slices.Clone(stored.overrides)
		for _, w := range stored.changes {
			v.device.changes = append(v.device.changes, w.clone())
		}
		v.trial.loadValues(dev, &v.device)
	}
	v.device.trends = nil
	for _, t := range stored.trends {
		if t.rule == c.old {
			t.rule = c.next
			v.device.trends = append(v.device.trends, t)
		}
	}
	return v.trial.holds(dev, &v.device, c.next, &p, v.Now)
}
