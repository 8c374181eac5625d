package machine

import (
	"encoding/json"
	"testing"

	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/keeping"
)

func (s *ruleSite) formerGroups() (groups string) {
	answer, _ := s.of(s.id).Query(keeping.Component, keeping.FormerQuery())
	var former map[string][]keeping.Former
	if err := json.Unmarshal(answer, &former); err != nil {
		s.t.Fatal(err)
	}
	for _, f := range former[s.id] {
		groups += "[" + f.Groups + "]"
	}
	return groups
}

func TestEveryRouteToAShorterRetentionBeginsAGracePeriod(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*ruleSite)
		want   string
	}{
		"an equal group":      {func(s *ruleSite) { s.group("south") }, ""},
		"another group":       {func(s *ruleSite) { s.group("lamps") }, "[north]"},
		"two steps":           {func(s *ruleSite) { s.group("lamps"); s.group("lab") }, "[north][lamps]"},
		"replaced attributes": {func(s *ruleSite) { s.of(s.id).must((&attributes.Put{Received: epoch2026, Device: s.id}).Request()) }, "[north]"},
		"a deletion":          {func(s *ruleSite) { s.of(s.id).must(Delete([]string{s.id}, false)) }, "[north]"},
		"one with its data":   {func(s *ruleSite) { s.group("lab"); s.of(s.id).must(Delete([]string{s.id}, true)) }, ""},
		"a confirmation":      {func(s *ruleSite) { s.group("lab"); s.all(keeping.ProceedRequest(atHour(24))) }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := newRuleSite(t, freezerRule())
			s.all(keeping.RulesRequest(`[{"keep":"30d"},{"group":"north","keep":"730d"},{"group":"south","keep":"730d"},{"group":"lab","keep":"1d"}]`))
			s.group("north")
			s.say(0, "t", -20)
			s.during(0, 1, nil)
			c.change(s)
			s.resize(2, false)
			s.during(6*24*60, 6*24*60+1, nil)
			if got := s.formerGroups(); got != c.want {
				t.Errorf("after six days, the former groups are %q, want %q", got, c.want)
			}
			s.during(8*24*60, 8*24*60+1, nil)
			if got := s.formerGroups(); got != "" {
				t.Errorf("after eight days, the former groups are %q", got)
			}
		})
	}
}
