package apply

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/features/apply/ownership"
)

const ownerBytesMax = 128

var validOwner = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._/-]*$`)

func (k *Kind) shared() bool { return k.store.Holders != nil }

// Owners returns the named owners of the settings of a kind, by name.
func (all Kinds) Owners(ctx context.Context, documents *settings.Settings, kind string) (map[string][]string, error) {
	k, err := all.find(kind)
	if err != nil {
		return nil, err
	}
	if k.shared() {
		return k.store.Holders(ctx)
	}
	recorded, err := ownership.Read(ctx, documents, kind)
	named := map[string][]string{}
	for name, owner := range recorded {
		if owner != "" {
			named[name] = []string{owner}
		}
	}
	return named, err
}

// ledger has the settings of one kind before a request, and their owners.
type ledger struct {
	kind     *Kind
	stored   map[string]json.RawMessage
	recorded ownership.Owners
	named    map[string][]string
	steps    []*step
}

func (p *plan) openLedger(ctx context.Context, k *Kind) (_ *ledger, err error) {
	l := &ledger{kind: k}
	p.ledgers = append(p.ledgers, l)
	if l.stored, err = k.store.Read(ctx); err != nil {
		return nil, err
	}
	if l.recorded, err = ownership.Read(ctx, p.documents, k.Name); err != nil {
		return nil, err
	}
	l.named, err = p.Kinds.Owners(ctx, p.documents, k.Name)
	return l, err
}

// names includes the settings that were deleted by other means, but are still recorded.
func (l *ledger) names() []string {
	names := slices.Collect(maps.Keys(l.stored))
	names = slices.AppendSeq(names, maps.Keys(l.named))
	names = slices.AppendSeq(names, maps.Keys(l.recorded))
	slices.Sort(names)
	return slices.Compact(names)
}

func (p *plan) checkOwner() error {
	switch {
	case p.Edit && (p.Owner != "" || len(p.Prune)+len(p.TakeOver) > 0):
		return Invalid("", "an edit keeps the owners: omit owner, prune and take_over")
	case p.Owner == "" && p.PruneOwned:
		return Invalid("", "prune_owned requires an owner")
	case p.Owner == "":
		return nil
	case p.Owner == v1.NoOwner || len(p.Owner) > ownerBytesMax || !validOwner.MatchString(p.Owner):
		return Invalid("", "invalid owner %.140q: use up to %d letters, digits and . _ / -, other than %s", p.Owner, ownerBytesMax, v1.NoOwner)
	}
	return nil
}

// prunes reports whether the request deletes a setting that it lacks. Without an owner, that is any setting without one, except
// for groups that were filled by other means.
func (p *plan) prunes(l *ledger, name string) bool {
	_, applied := l.recorded[name]
	switch {
	case l.kind.store.NeverPruned:
		return false
	case p.Owner != "":
		return slices.Contains(l.named[name], p.Owner)
	case !l.kind.shared():
		return l.named[name] == nil
	case !applied && l.named[name] == nil:
		p.warn(v1.SettingID{Kind: l.kind.Name, Name: name}, "kept, because no apply is recorded for it; sluice settings delete removes it")
	}
	return applied
}

// warnOfUnpruned names what a request without an owner may have applied earlier. Another pipeline may have done so too.
func (p *plan) warnOfUnpruned(ctx context.Context) error {
	if p.Owner != "" || len(p.Prune) == 0 {
		return nil
	}
	for _, k := range p.Kinds {
		if k.store.NeverPruned || slices.ContainsFunc(p.ledgers, func(l *ledger) bool { return l.kind == k }) {
			continue
		}
		owners, err := ownership.Read(ctx, p.documents, k.Name)
		if err != nil {
			return err
		}
		maps.DeleteFunc(owners, func(_, owner string) bool { return owner != "" })
		if len(owners) == 0 {
			continue
		}
		id := v1.SettingID{Kind: k.Name, Name: slices.Min(slices.Collect(maps.Keys(owners)))}
		if len(owners) > 1 {
			id.Name += fmt.Sprintf(" and %d more", len(owners)-1)
		}
		p.warn(id, "applied earlier and still active, because no file has this kind: add --prune-kinds "+k.Name+", or use --owner")
	}
	return nil
}

// claim decides who owns the setting of a step afterwards.
func (p *plan) claim(l *ledger, s *step) {
	l.steps = append(l.steps, s)
	owner := l.recorded[s.oldName()]
	if s.before == nil || owner == p.Owner || s.kind.shared() {
		return
	}
	owner = cmp.Or(owner, v1.NoOwner)
	if slices.Contains(p.TakeOver, owner) {
		s.takenFrom = owner
	} else {
		s.foreign = owner
	}
}

// checkForeign refuses a setting of another owner. A request without an owner may repeat it unchanged, as an export does.
func (p *plan) checkForeign(s *step, changes bool) error {
	switch {
	case s.foreign == "", !changes && p.Owner == "":
		return nil
	case p.single(), p.Edit:
		p.warn(s.SettingID, "it belongs to "+s.foreign+", whose next apply reverts this change")
		return nil
	}
	s.secrets.borrowed = false // these messages quote no spec
	if s.foreign == v1.NoOwner {
		return Invalid("name", "it exists without an owner: add --take-over %s to adopt it", v1.NoOwner)
	}
	return Invalid("name", "it belongs to %s: choose another name, or add --take-over %[1]s", s.foreign)
}

func (p *plan) recordOwners(ctx context.Context) error {
	for _, l := range p.ledgers {
		err := ownership.Change(ctx, p.documents, l.kind.Name, func(owners ownership.Owners) {
			for _, s := range l.steps {
				p.recordOwner(owners, s)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *plan) recordOwner(owners ownership.Owners, s *step) {
	if owner, recorded := owners[s.from]; recorded && p.Edit {
		owners[s.Name] = owner
	}
	delete(owners, s.from)
	switch shared := s.kind.shared(); {
	case shared && s.deletes: // see forgetShared
	case shared && p.Owner != "":
		if slices.Contains(p.TakeOver, v1.NoOwner) {
			delete(owners, s.Name)
		}
	case s.after == nil:
		delete(owners, s.Name)
	case s.foreign == "" && !p.Edit:
		owners[s.Name] = p.Owner
	}
}

// forgetShared follows the removal of the last member, so that a repeated request continues an interrupted one.
func (p *plan) forgetShared(ctx context.Context) error {
	for _, s := range p.steps {
		if !s.kind.shared() || !s.deletes || p.Owner != "" {
			continue
		}
		if err := Disown(ctx, p.documents, s.SettingID); err != nil {
			return err
		}
	}
	return nil
}

// Disown removes the owner of a deleted setting, so that it does not own a later one of that name.
func Disown(ctx context.Context, documents *settings.Settings, id v1.SettingID) error {
	return ownership.Change(ctx, documents, id.Kind, func(owners ownership.Owners) { delete(owners, id.Name) })
}
