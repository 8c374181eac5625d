package apply

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
)

func (s *step) oldName() string { return cmp.Or(s.from, s.Name) }

// planRename handles renamed_from, and adds the old name to left. The key may stay in a file after it has had its effect.
func (p *plan) planRename(ctx context.Context, l *ledger, s *step, steps map[string]*step, left map[string]bool) error {
	const path = "renamed_from"
	switch from := s.RenamedFrom; {
	case from == "":
	case left[from]:
		return Invalid(path, "another setting is also renamed from %s", from)
	case steps[from] != nil:
		return Invalid(path, "%s is still defined: remove it, or remove renamed_from if that rename is done", from)
	case l.stored[from] == nil:
	case l.stored[s.Name] != nil && (s.kind.store.Renaming == nil || !s.kind.store.Renaming(ctx, from, s.Name)):
		p.warn(s.SettingID, "not renamed from "+from+", because both exist")
	default:
		s.from = from
		left[from] = true
	}
	return nil
}

// matchRenames turns a deletion and a creation into a rename if they, and no others, have the same spec. It reports whether
// it found any.
func (p *plan) matchRenames() bool {
	key := func(s *step, spec json.RawMessage) string {
		return s.Kind + string(encode(decode(p.visible(s.kind, spec))))
	}
	deleted := map[string][]*step{}
	created := map[string][]*step{}
	for _, s := range p.steps {
		switch {
		case s.kind.store.Rename == nil || s.kind.shared() || s.foreign != "":
		case s.deletes && s.before != nil:
			deleted[key(s, s.before)] = append(deleted[key(s, s.before)], s)
		case s.before == nil && s.after != nil:
			created[key(s, s.after)] = append(created[key(s, s.after)], s)
		}
	}
	replaced := map[*step]bool{}
	for spec, old := range deleted {
		if next := created[spec]; len(old) == 1 && len(next) == 1 {
			next[0].from = old[0].Name
			next[0].before = old[0].before
			replaced[old[0]] = true
		}
	}
	p.steps = slices.DeleteFunc(p.steps, func(s *step) bool { return replaced[s] })
	return len(replaced) > 0
}

func (s *step) rename(ctx context.Context, spec json.RawMessage) error {
	store := &s.kind.store
	if store.Rename == nil {
		if err := store.Delete(ctx, s.from); err != nil {
			return err
		}
	} else if err := store.Rename(ctx, s.from, s.Name); err != nil || s.onlyRenames && !s.kind.shared() {
		return err
	}
	return store.Set(ctx, s.Name, spec)
}
