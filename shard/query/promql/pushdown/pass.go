package pushdown

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/store/scan"
)

// passesMax bounds the concurrent scans of a query, and allows a comparison with each day of a week. The last scan covers
// all further periods.
const passesMax = 8

// pass is the scan for the selectors whose periods overlap. The passes of a query advance together, device by device, so that
// x - x offset 1y does not read the year in between.
type pass struct {
	request    scan.Request
	selections []*selection
	ends       bool // see interpret.Source.Ends

	next  func() (*scan.Slice, bool)
	stop  func()
	slice *scan.Slice // not consumed yet
	err   error
}

func planPasses(selections []*selection, devices []string) (passes []*pass) {
	start := func(s *selection) int64 {
		from, _ := s.Window.recent()
		return from
	}
	latest := map[bool]*pass{} // by ends
	for _, s := range slices.SortedFunc(slices.Values(selections), func(a, b *selection) int { return cmp.Compare(start(a), start(b)) }) {
		if s.names != nil && len(s.names) == 0 {
			continue
		}
		from, to := s.Window.recent()
		last := latest[s.needsEnds()]
		if last == nil || from > last.request.To && len(passes) < passesMax {
			last = &pass{request: scan.Request{Devices: devices, From: from, To: to, Rollups: true}, ends: s.needsEnds()}
			latest[last.ends] = last
			passes = append(passes, last)
		}
		last.request.To = max(last.request.To, to)
		last.selections = append(last.selections, s)
	}
	for _, p := range passes {
		p.request.Sensors = p.sensors()
		p.request.Memory = scan.DefaultMemory / len(passes)
	}
	return passes
}

func (p *pass) sensors() (all scan.Sensors) {
	for _, s := range p.selections {
		own := scan.Sensors{Names: slices.Collect(maps.Keys(s.names))}
		if s.names == nil {
			own = s.sensors()
		}
		if own.All() {
			return own
		}
		all.Names = append(all.Names, own.Names...)
		all.Prefixes = append(all.Prefixes, own.Prefixes...)
	}
	slices.Sort(all.Names)
	slices.Sort(all.Prefixes)
	return scan.Sensors{Names: slices.Compact(all.Names), Prefixes: slices.Compact(all.Prefixes)}
}

// start begins the scan. The caller must call stop.
func (p *pass) start(ctx context.Context, source scan.Source) {
	p.next, p.stop = iter.Pull(func(yield func(*scan.Slice) bool) {
		p.err = source.Scan(ctx, &p.request, func(slice *scan.Slice) error {
			if !yield(slice) {
				return context.Canceled
			}
			return nil
		})
	})
	p.slice, _ = p.next()
}

// read visits the slices of a device, and skips those of earlier ones.
func (p *pass) read(device int, visit func(*scan.Slice) error) error {
	for ; p.slice != nil && p.slice.Device <= device; p.slice, _ = p.next() {
		if p.slice.Device < device {
			continue
		}
		if err := visit(p.slice); err != nil {
			return err
		}
	}
	return p.err
}
