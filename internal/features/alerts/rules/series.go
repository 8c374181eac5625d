package rules

import (
	"cmp"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// A rule has a track for each set of tags, which progress.tags identifies. Actions still address the
// device: the first alert runs the opening one, and the last alert the clearing one.

// perSeries reports whether the rule has an alert for each set of tags.
func (r *Rule) perSeries() bool { return r.Version != 0 && r.Within == 0 }

func (s *State) splits(r *Rule) bool { return r.perSeries() && !s.replaysWithoutSeriesTracks() }

// seriesTags returns the tags of a track. One from an earlier level lists several, and continues with those of its cause.
func (p *progress) seriesTags() string {
	first, _, several := strings.Cut(p.tags, "\n")
	if several {
		if own := parseSeriesName(p.cause.Sensor).tags; slices.Contains(strings.Split(p.tags, "\n"), own) {
			return own
		}
	}
	return first
}

// anyTags reports whether the input reads every tagged series of its sensor.
func (in *input) anyTags() bool { return in.isGauge() || in.series != nil && in.series.tags == "" }

// seriesOf appends the sets of tags that get an alert each, sorted. Unless a sensor has several series, there is one.
func (e *evaluator) seriesOf(r *Rule, sets []string) []string {
	single := ""
	for i := 0; e.tagged && i < len(r.condition.Inputs); i++ {
		rows := e.rowsOf(&r.inputs[i])
		if len(rows) == 1 {
			single = cmp.Or(single, rows[0].tags)
			continue
		}
		for k := range rows {
			sets = append(sets, rows[k].tags)
		}
	}
	if len(sets) == 0 {
		return append(sets, single)
	}
	slices.Sort(sets)
	return slices.Compact(sets)
}

// rowsOf returns the series among which an input chooses. The rows must be sorted.
func (e *evaluator) rowsOf(in *input) []row {
	name := in.series
	if in.isGauge() && e.gauge(in) != nil {
		name = e.gauge(in).seriesName
	}
	if name == nil || !in.anyTags() {
		return nil
	}
	first, _ := e.search(name.base, "")
	end := first
	for end < len(e.rows) && e.rows[end].base == name.base {
		end++
	}
	return e.rows[first:end]
}

// nameSeries makes a cause name a series with the tags of its alert, if its own sensor lacks them.
func (r *Rule) nameSeries(c *Cause, in *inputs) {
	if !in.separate || in.tags == "" || strings.HasSuffix(c.Sensor, in.tags) {
		return
	}
	for _, source := range in.sources[:len(r.condition.Inputs)] {
		if source != nil && source.tags == in.tags {
			c.term = cmp.Or(c.term, c.Sensor)
			c.Sensor = source.name
			return
		}
	}
}

// tracksOf returns the tracks of a rule, sorted by tags.
func (d *perDevice) tracksOf(r *installed) []track {
	first, _ := d.findTrack(r)
	length, _ := slices.BinarySearchFunc(d.tracks[first:], r, func(t track, r *installed) int {
		if t.rule == r {
			return -1
		}
		return 1
	})
	return d.tracks[first : first+length]
}

// findSeries is findTrack for one set of tags.
func (s *State) findSeries(d *perDevice, r *installed, tags string) (int, bool) {
	first, found := d.findTrack(r)
	if !found || !s.splits(r.Rule) {
		return first, found
	}
	i, found := slices.BinarySearchFunc(d.tracksOf(r), tags, func(t track, tags string) int { return strings.Compare(t.seriesTags(), tags) })
	return first + i, found
}

// eachSeries returns the tags to evaluate for the loaded device, valid until the next call. Open alerts come last, so that no
// action runs if one series recovers in the message in which another fails.
func (s *State) eachSeries(d *perDevice, r *installed) []string {
	if !s.splits(r.Rule) {
		s.sets = append(s.sets[:0], "")
		return s.sets
	}
	sets, tracks := s.live.seriesOf(r.Rule, s.sets[:0]), d.tracksOf(r)
	if single := len(sets) == 1; len(tracks) > 0 {
		sets = slices.DeleteFunc(sets, func(tags string) bool {
			_, tracked := s.findSeries(d, r, tags)
			return tracked || single
		})
	}
	for _, open := range [...]bool{false, true} {
		for i := range tracks {
			if tracks[i].phase >= firing == open {
				sets = append(sets, tracks[i].seriesTags())
			}
		}
	}
	s.sets = sets
	return sets
}

// SeriesOf returns the tags that tell an alert from the others of its rule and device.
func (s *State) SeriesOf(a *telemetry.Anomaly) string {
	r, n := s.reportedRule(anomalies.RuleOf(a)), parseSeriesName(a.Sensor)
	if r != nil && s.splits(r.Rule) && slices.ContainsFunc(r.inputs, func(in input) bool { return in.anyTags() && in.reads(n) }) {
		return n.tags
	}
	return ""
}

// tagsOf returns the tags under which the history of a track is kept.
func (s *State) tagsOf(t *track) string {
	if !s.splits(t.rule.Rule) {
		return ""
	}
	return t.seriesTags()
}

// otherAlert returns another track of the same rule and device that has a live alert, or nil. All of them are equally stale.
func (s *State) otherAlert(dev uint32, t *track) *track {
	tracks := s.devices.At(dev).tracksOf(t.rule)
	for i := 0; s.splits(t.rule.Rule) && i < len(tracks); i++ {
		if other := &tracks[i]; other != t && other.phase >= firing && !other.quiet {
			return other
		}
	}
	return nil
}

// shareAction records that the opening action of a track stands for all alerts of its rule.
func (s *State) shareAction(dev uint32, t *track) {
	tracks := s.devices.At(dev).tracksOf(t.rule)
	for i := 0; s.splits(t.rule.Rule) && i < len(tracks); i++ {
		tracks[i].stale = false
	}
}
