package mapping

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/telemetry"
)

// LostSeries is a series of which sampled messages store readings under one set of mappings, and none under another.
type LostSeries struct {
	Device, Sensor string
	Mapping        string // that reads its topic afterwards or, if none does, before
}

// Comparison is the result of reading the samples of a node with two sets of mappings.
type Comparison struct {
	Lost []LostSeries
	// Sampled has the topic patterns of the present rules that have samples. True means that all of their topics do.
	Sampled map[string]bool
}

// Compare reads the samples with both sets of mappings. It has no effect on the Mapper.
func (m *Mapper) Compare(before, after map[string]string) Comparison {
	samples, full := m.Samples.all()
	old, next := m.trial(before), m.trial(after)
	result := Comparison{Sampled: map[string]bool{}}
	stored := map[LostSeries]string{} // the mapping to blame, by series
	kept := map[LostSeries]bool{}
	for _, sample := range samples {
		r := old.rules.Load().ruleFor(sample.Topic, sample.Payload)
		if r == nil {
			continue
		}
		result.Sampled[r.topic.text] = !full[r.topic.text]
		blamed := cmp.Or(next.rules.Load().ruleFor(sample.Topic, sample.Payload), r).file
		for _, series := range old.seriesOf(sample) {
			stored[series] = blamed
		}
		for _, series := range next.seriesOf(sample) {
			kept[series] = true
		}
	}
	for series, blamed := range stored {
		if !kept[series] {
			result.Lost = append(result.Lost, LostSeries{series.Device, series.Sensor, blamed})
		}
	}
	return result
}

// trial returns a mapper with decoders of its own, which sends nothing.
func (m *Mapper) trial(texts map[string]string) *Mapper {
	trial := New(nil)
	trial.DeviceTags = m.DeviceTags
	_ = trial.Set(texts) // an invalid mapping stores nothing
	return trial
}

func (m *Mapper) seriesOf(sample Message) (list []LostSeries) {
	for _, message := range m.Explain(sample).Messages {
		for _, reading := range slices.Concat(message.Readings, message.Marked) {
			list = append(list, LostSeries{Device: message.Device, Sensor: telemetry.SensorOf(reading.Sensor)})
		}
	}
	return list
}

// Takeover is a part of the topics of a rule that a rule of another mapping reads instead.
type Takeover struct {
	Pattern, Mapping string // of the rule that loses the topics
	Topics, By       string // the pattern and mapping of the other
}

// Takeovers finds the new rules that would read topics of a rule that stays in another mapping.
func Takeovers(before, after map[string]string) (list []Takeover) {
	old, _, _ := compile(before)
	next, _, _ := compile(after)
	var patterns []pattern
	for _, name := range slices.Sorted(maps.Keys(before)) {
		rules, _ := parse(name, before[name])
		for _, r := range rules {
			patterns = append(patterns, r.topic)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(after)) {
		if after[name] == before[name] {
			continue
		}
		rules, _ := parse(name, after[name])
		for _, r := range rules {
			for _, topic := range r.topic.sharedExamples(patterns) {
				loser, winner := old.find(topic, true), next.find(topic, true)
				if loser == nil || loser.ignore || winner == nil || winner.topic.text != r.topic.text || winner.ignore {
					continue
				}
				takeover := Takeover{Pattern: loser.topic.text, Mapping: loser.file, Topics: r.topic.text, By: name}
				if loser.file != name && !slices.Contains(list, takeover) && slices.Contains(Topics(after[loser.file]), loser.topic.text) {
					list = append(list, takeover)
				}
			}
		}
	}
	return list
}

// sharedExamples returns topics of the pattern, among them one for each of the other patterns that it overlaps.
func (p *pattern) sharedExamples(others []pattern) []string {
	own := p.examples()
	topics := slices.Clone(own)
	for _, other := range others {
		levels, theirs := strings.Split(own[0], "/"), strings.Split(other.examples()[0], "/")
		for i := range min(len(p.levels), len(other.levels)) {
			if p.levels[i].any && (!other.levels[i].any || p.levels[i].before+p.levels[i].after == "") {
				levels[i] = theirs[i]
			}
		}
		if p.rest && len(theirs) > len(p.levels) {
			levels = append(levels[:len(p.levels)], theirs[len(p.levels):]...)
		}
		topics = append(topics, strings.Join(levels, "/"))
	}
	return topics
}
