package console

import (
	"encoding/json"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/yamljson"
)

// diffLinesMax keeps a large group from hiding the effects.
const diffLinesMax = 200

// settingReview is the dry run of a change.
type settingReview struct {
	Change   *v1.SettingChange // nil if nothing would change
	Diff     []diffLine
	Omitted  int      // lines of the diff
	Risks    []string // the effects that need confirmation
	Warnings []string
	Digest   string // of the change and the types of its risks, whose counts vary from one review to the next
	Outdated bool   // the user has confirmed another review

	Trial *section[v1.MappingTest] // only for a mapping
}

type diffLine struct{ Class, Text string }

func reviewSetting(v *visit, k *v1.SettingKind, req v1.ApplyRequest) (*settingReview, error) {
	plan, err := v.api.Plan(v.ctx(), req)
	if err != nil {
		return nil, err
	}
	r := &settingReview{Warnings: plan.Warnings}
	if k.Name == "mapping" {
		r.Trial = tryMapping(v, &req)
	}
	if len(plan.Changes) == 0 {
		return r, nil
	}
	r.Change = &plan.Changes[0]
	var types []v1.EffectType
	ownRisk := r.Change.Risk
	for _, e := range plan.Effects {
		if !e.Confirm {
			continue
		}
		text := e.Kind + " " + e.Name + ": " + e.Message
		types = append(types, e.Type)
		r.Risks = append(r.Risks, text)
		r.Warnings = slices.DeleteFunc(r.Warnings, func(warning string) bool { return warning == text })
		if e.Message == ownRisk {
			ownRisk = ""
		}
	}
	if ownRisk != "" {
		r.Risks = slices.Insert(r.Risks, 0, ownRisk)
	}
	r.Digest = digest([]any{r.Change.SettingID, r.Change.Before, r.Change.After, r.Change.Secrets, types, ownRisk != ""})
	return r, r.compare(k)
}

func (r *settingReview) compare(k *v1.SettingKind) error {
	var texts [2][]byte
	for i, spec := range []json.RawMessage{r.Change.Before, r.Change.After} {
		text, err := specText(k, spec)
		if err != nil {
			return err
		}
		if text != "" {
			texts[i] = []byte(strings.TrimSuffix(text, "\n") + "\n")
		}
	}
	lines := yamljson.Diff(texts[0], texts[1])
	r.Omitted = max(len(lines)-diffLinesMax, 0)
	for _, line := range lines[:len(lines)-r.Omitted] {
		class := map[byte]string{'+': "added", '-': "removed", '@': "muted"}[line[0]]
		r.Diff = append(r.Diff, diffLine{Class: class, Text: strings.TrimSuffix(line, "\n")})
	}
	return nil
}

func tryMapping(v *visit, req *v1.ApplyRequest) *section[v1.MappingTest] {
	var test v1.MappingTestRequest
	if len(req.Delete) > 0 {
		test.Name = req.Delete[0].Name
	} else {
		test.Name = req.Settings[0].Name
		_ = json.Unmarshal(req.Settings[0].Spec, &test.Rules) // the plan has accepted it
	}
	result, err := v.api.TestMapping(v.ctx(), test)
	return &section[v1.MappingTest]{Value: result, Problem: detail(err)}
}
