package apply

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// visible returns a spec as far as the caller may compare it.
func (p *plan) visible(k *Kind, spec json.RawMessage) json.RawMessage {
	if p.Mode == Blind {
		return k.mask(SingleName, spec)
	}
	return spec
}

// compare keeps the steps that must be written.
func (p *plan) compare(ctx context.Context) error {
	var kept []*step
	for _, s := range p.steps {
		same := equal(p.visible(s.kind, s.before), p.visible(s.kind, s.after))
		s.onlyRenames = same && s.from != ""
		changes := !same || s.onlyRenames
		if changes || s.kind.shared() { // the owners of its parts may still change
			kept = append(kept, s)
		}
		for _, err := range []error{p.checkForeign(s, changes), p.checkSecrets(s, same), p.report(ctx, s, changes)} {
			if err := p.note(s, err); err != nil {
				return err
			}
		}
	}
	p.steps = kept
	return p.refusal()
}

func (p *plan) checkSecrets(s *step, same bool) error {
	for _, text := range s.secrets.warnings {
		p.warn(s.SettingID, text)
	}
	switch missing := s.secrets.missing; {
	case missing == nil:
	case p.Mode == Blind:
		p.warn(s.SettingID, missing.Error()+", so its value is not checked")
	case p.Edit:
		s.secrets.borrowed = false // these messages quote no spec
		return s.checkKeptSecrets()
	case same:
		p.warn(s.SettingID, missing.Error()+", so the stored secret is kept")
	default:
		return missing
	}
	return nil
}

func about(id v1.SettingID, text string) string {
	return fmt.Sprintf("%s %s: %s", id.Kind, id.Name, text)
}

func (p *plan) warn(id v1.SettingID, text string) {
	p.result.Warnings = append(p.result.Warnings, about(id, text))
}

// report adds a step to the result.
func (p *plan) report(ctx context.Context, s *step, changes bool) error {
	switch {
	case changes:
		return p.reportChange(ctx, s)
	case s.takenFrom != "":
		p.result.Changes = append(p.result.Changes, p.describe(s))
		return nil
	case p.Mode == Literal:
	case s.deletes && s.before == nil:
		p.warn(s.SettingID, "not found")
	case s.after == nil:
		p.warn(s.SettingID, "it is empty, and has no effect")
	}
	p.result.Unchanged++
	return nil
}

func (p *plan) reportChange(ctx context.Context, s *step) error {
	review, err := s.kind.store.Review(ctx, s.Name, s.before, s.after)
	for _, text := range review.Warnings {
		p.warn(s.SettingID, text)
	}
	c := p.describe(s)
	c.Risk = review.Risk
	if c.Risk != "" {
		p.risks = append(p.risks, risk{text: about(s.SettingID, c.Risk)})
		if p.Mode == Literal {
			p.warn(s.SettingID, c.Risk)
		}
	}
	p.result.Changes = append(p.result.Changes, c)
	p.changes = append(p.changes, Change{SettingID: s.SettingID, OldName: s.oldName(), Before: s.before, After: s.after})
	return err
}

func (p *plan) describe(s *step) v1.SettingChange {
	c := v1.SettingChange{
		SettingID: s.SettingID, Action: v1.SettingUpdate, RenamedFrom: s.from, TakenFrom: s.takenFrom,
		Before: s.kind.mask(s.Name, s.before), After: s.kind.mask(s.Name, s.after),
	}
	if p.Mode != Blind {
		c.Secrets = s.kind.changedSecrets(s.Name, s.before, s.after)
	}
	if s.before == nil {
		c.Action = v1.SettingCreate
	} else if s.after == nil {
		c.Action = v1.SettingDelete
	}
	return c
}

// OnlyDeletes reports whether a request is a single command that deletes settings by name.
func OnlyDeletes(req *v1.ApplyRequest) bool {
	return len(req.Settings)+len(req.Prune) == 0 && req.Owner == ""
}

// single reports whether effects and owners cause warnings instead of refusals.
func (p *plan) single() bool { return p.Mode == Literal || OnlyDeletes(p.ApplyRequest) }

func (p *plan) reviewAll(ctx context.Context) (err error) {
	p.result.Effects, err = p.Review(ctx, p.changes)
	for i := range p.result.Effects {
		e := &p.result.Effects[i]
		p.warn(e.SettingID, e.Message)
		e.Confirm = e.Confirm && !p.single()
		if !e.Confirm {
			continue
		}
		if !slices.Contains(p.ConfirmEffects, e.Type) {
			p.risks = append(p.risks, risk{about(e.SettingID, e.Message), e.Type})
		}
		at := slices.IndexFunc(p.result.Changes, func(c v1.SettingChange) bool { return c.SettingID == e.SettingID })
		if at >= 0 && p.result.Changes[at].Risk == "" {
			p.result.Changes[at].Risk = e.Message
		}
	}
	return err
}

func (p *plan) requireConfirmation() error {
	if len(p.risks) == 0 || p.Confirm {
		return nil
	}
	var texts, types []string
	selective := true
	for _, r := range p.risks {
		texts = append(texts, r.text)
		types = append(types, string(r.effect))
		selective = selective && slices.Contains(confirmable, r.effect)
	}
	remedy := "--confirm"
	if selective {
		slices.Sort(types)
		remedy += ", or --confirm-effects " + strings.Join(slices.Compact(types), ",")
	}
	text := strings.Join(texts[:min(len(texts), mistakesMax)], "\n")
	return refusal{fmt.Errorf("%s: check the dry run, then add %s", text, remedy), v1.ErrConflict}
}

// risk is a reason to require confirmation.
type risk struct {
	text   string
	effect v1.EffectType // empty for the risk of a change itself, such as a shorter retention
}

// confirmable omits notes, which stand for effects of any type that could not be counted.
var confirmable = []v1.EffectType{
	v1.EffectCommands, v1.EffectLockedOut, v1.EffectMissingReference, v1.EffectRecordsDropped,
	v1.EffectSeriesDropped, v1.EffectTopicsDropped, v1.EffectUncovered, v1.EffectUnrouted,
}

func checkConfirmedEffects(types []v1.EffectType) error {
	for _, t := range types {
		if !slices.Contains(confirmable, t) {
			return Invalid("", "cannot confirm the effect type %.40q: use any of %v", t, confirmable)
		}
	}
	return nil
}
