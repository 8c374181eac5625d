package jobs

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/api/v1/targetspec"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/internal/features/jobs/state/catalog"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

const recordsPage = 500

// renamedTargets replaces the name of a group. ok is false if the filter would still depend on the old name.
func (s *Service) renamedTargets(set targetspec.Set, from, to string) (_ targetspec.Set, ok bool) {
	set.Groups = slices.Clone(set.Groups)
	if i := slices.Index(set.Groups, from); i >= 0 {
		set.Groups[i] = to
	}
	patterns := s.groupsIn(set.Where)
	if slices.ContainsFunc(patterns, func(p string) bool { return p != from && filter.Like(p, from) && !filter.Like(p, to) }) {
		return set, false
	}
	uses := len(slices.DeleteFunc(patterns, func(p string) bool { return p != from }))
	if uses == 0 {
		return set, true
	}
	literals := []string{strconv.Quote(from), "'" + from + "'"}
	if strings.Count(set.Where, literals[0])+strings.Count(set.Where, literals[1]) != uses { // another field has the same value
		return set, false
	}
	set.Where = strings.NewReplacer(literals[0], strconv.Quote(to), literals[1], strconv.Quote(to)).Replace(set.Where)
	return set, true
}

func (s *Service) groupsIn(where string) []string {
	e, err := filter.Parse(where, s.now())
	if where == "" || err != nil {
		return nil
	}
	return e.Groups()
}

// eachOpen visits the jobs that have not ended.
func (s *Service) eachOpen(ctx context.Context, visit func(*record) error) error {
	for after := ""; ; {
		page, err := s.records(ctx, &catalog.Selection{After: after, Limit: recordsPage})
		for i := 0; i < len(page) && err == nil; i++ {
			after = page[i].Spec.ID
			if page[i].running() == nil {
				err = visit(page[i])
			}
		}
		if err != nil || len(page) < recordsPage {
			return err
		}
	}
}

// Unrenamable returns the jobs whose filter names a group in a way that RenameGroup cannot change.
func (s *Service) Unrenamable(ctx context.Context, from, to string) (ids []string, err error) {
	err = s.eachOpen(ctx, func(r *record) error {
		if _, ok := s.renamedTargets(r.Spec.Targets, from, to); !ok {
			ids = append(ids, r.Spec.ID)
		}
		return nil
	})
	return ids, err
}

// RenameGroup changes the targets of the jobs that have not ended, while the members have both names. It may be repeated, because the
// record changes last.
func (s *Service) RenameGroup(ctx context.Context, from, to string) error {
	return s.eachOpen(ctx, func(r *record) error {
		next, _ := s.renamedTargets(r.Spec.Targets, from, to)
		if slices.Equal(next.Groups, r.Spec.Targets.Groups) && next.Where == r.Spec.Targets.Where {
			return nil
		}
		if err := s.tell(ctx, r, tallies{}); err != nil { // so that every shard has the job
			return err
		}
		retarget := jobstate.Retarget{Number: r.number, Groups: next.Groups, Where: next.Where}
		for _, shard := range s.shardsOf(r) {
			if _, err := s.shards.Call(ctx, shard, retarget.Request()); err != nil {
				return err
			}
		}
		return s.change(ctx, r.Spec.ID, func(r *record) error {
			r.Spec.Targets, _ = s.renamedTargets(r.Spec.Targets, from, to)
			return nil
		})
	})
}
