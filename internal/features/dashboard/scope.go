package dashboard

import (
	"context"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/fleet"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/query/promql/engine"
)

// scopedDashboards shows a caller with groups the panels that select its devices, without the texts that belong to other
// devices. The queries of these panels are confined like any query.
type scopedDashboards struct {
	Service
	fleet *fleet.Service
}

func (s scopedDashboards) Dashboards(ctx context.Context) (visible []v1.Dashboard, _ error) {
	all, err := s.Service.Dashboards(ctx)
	g := httpapi.GroupScopeOf(ctx)
	if g == nil || err != nil {
		return all, err
	}
	for _, board := range all {
		shown, err := s.confineDashboard(ctx, g, &board)
		if err != nil {
			return nil, err
		}
		if shown {
			visible = append(visible, board)
		}
	}
	return visible, nil
}

func (s scopedDashboards) Dashboard(ctx context.Context, name string) (v1.Dashboard, error) {
	board, err := s.Service.Dashboard(ctx, name)
	g := httpapi.GroupScopeOf(ctx)
	if g == nil {
		return board, err
	}
	shown := false
	if err == nil {
		shown, err = s.confineDashboard(ctx, g, &board)
	}
	if !shown && (err == nil || errors.Is(err, v1.ErrNotFound)) {
		return v1.Dashboard{}, httpapi.Problemf(http.StatusNotFound, "dashboard %.140q does not exist, or shows no device of the groups %s", name, strings.Join(g.Names, ", "))
	}
	return board, err
}

// confineDashboard reports whether any panel remains.
func (s scopedDashboards) confineDashboard(ctx context.Context, g *httpapi.GroupScope, board *v1.Dashboard) (bool, error) {
	if names, err := g.NamesOutsider(ctx, board.Name); names || err != nil {
		return false, err
	}
	lookup := s.fleet.Lookup(ctx, g)
	if len(lookup.OtherGroupsIn(board.Name)) > 0 {
		return false, nil
	}
	var kept []v1.Panel
	for _, panel := range board.Panels {
		if _, err := g.FirstOutsider(ctx, panel.Devices); err != nil {
			return false, err
		}
		listed := len(panel.Devices)
		panel.Devices = slices.DeleteFunc(slices.Clone(panel.Devices), func(id string) bool { return !g.Members[id] })
		if listed > 0 && len(panel.Devices) == 0 {
			continue
		}
		mask := panelMask{lookup: lookup}
		if !mask.apply(&panel) {
			continue
		}
		names, err := g.NamesOutsider(ctx, panel)
		if err != nil {
			return false, err
		}
		if !names {
			kept = append(kept, panel)
		}
	}
	board.Panels = kept
	return len(kept) > 0, lookup.Err()
}

// panelMask removes the sensors, groups, IDs and attribute values of other devices from one panel. The query then has the same
// result for the caller's devices.
type panelMask struct {
	lookup  fleet.Lookup
	removed []string
}

// apply reports whether the panel selects any device of the caller.
func (m *panelMask) apply(p *v1.Panel) bool {
	if !m.sensors(p) || !m.where(p) || !m.promQL(p) {
		return false
	}
	m.removed = append(m.removed, m.lookup.OtherGroupsIn(p.Title)...)
	for _, text := range m.removed {
		if text = strings.Trim(text, ".*+^$"); text != "" {
			p.Title = fleet.WholeWord(text).ReplaceAllString(p.Title, "${1}"+filter.Masked+"${2}")
		}
	}
	p.RightAxis = slices.DeleteFunc(slices.Clone(p.RightAxis), func(name string) bool {
		return slices.Contains(m.removed, name) || len(m.lookup.OtherGroupsIn(name)) > 0
	})
	return true
}

func (m *panelMask) sensors(p *v1.Panel) bool {
	listed := len(p.Sensors)
	p.Sensors = slices.DeleteFunc(slices.Clone(p.Sensors), func(sensor string) bool {
		name, _, _ := strings.Cut(sensor, "{")
		foreign := m.lookup.IsOtherSensor(name)
		if foreign {
			m.removed = append(m.removed, sensor)
		}
		return foreign
	})
	return listed == 0 || len(p.Sensors) > 0
}

func (m *panelMask) where(p *v1.Panel) bool {
	if p.Where == "" {
		return true
	}
	masked, removed, err := filter.Mask(p.Where, m.lookup.Selects)
	if err != nil {
		return false
	}
	p.Where = masked
	m.removed = append(m.removed, removed...)
	if _, err := filter.ParseSelector(masked); err == nil {
		return m.lookup.Selects(masked)
	}
	// A condition on anomalies or times may select the caller's devices later.
	parsed, err := filter.Parse(masked, time.Now())
	return err == nil && !parsed.NeedsMasked()
}

func (m *panelMask) promQL(p *v1.Panel) bool {
	if p.PromQL == "" {
		return true
	}
	expr, err := engine.ParseExpr(p.PromQL)
	if err != nil {
		return false
	}
	before := len(m.removed)
	selectors := 0
	concerned := false
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		if selector, ok := node.(*parser.VectorSelector); ok {
			selectors++
			concerned = m.selector(selector) || concerned
		}
		return nil
	})
	if len(m.removed) > before {
		p.PromQL = expr.String()
	}
	return concerned || selectors == 0
}

// selector reports whether the sensor may be the caller's, and the other labels select any series of the caller.
func (m *panelMask) selector(s *parser.VectorSelector) bool {
	var others []*labels.Matcher
	own := true
	for i, matcher := range s.LabelMatchers {
		if matcher.Name != model.MetricNameLabel || matcher.Type != labels.MatchEqual {
			others = append(others, matcher)
			s.LabelMatchers[i] = m.matcher(matcher)
		} else if m.lookup.IsOtherSensor(matcher.Value) {
			own = false
			m.removed = append(m.removed, matcher.Value)
			s.Name = filter.Masked
			s.LabelMatchers[i] = labels.MustNewMatcher(labels.MatchEqual, matcher.Name, filter.Masked)
		}
	}
	return own && (len(others) == 0 || m.lookup.HasSeries(m.lookup.Names, others...))
}

// matcher replaces the value, or each alternative of a regular expression, that no series of the caller has.
func (m *panelMask) matcher(matcher *labels.Matcher) *labels.Matcher {
	positive := labels.MatchEqual
	values := []string{matcher.Value}
	if matcher.Type == labels.MatchRegexp || matcher.Type == labels.MatchNotRegexp {
		positive = labels.MatchRegexp
		if literals := matcher.SetMatches(); len(literals) > 0 {
			values = nil
			for _, literal := range literals {
				values = append(values, regexp.QuoteMeta(literal))
			}
		} else if !strings.ContainsAny(matcher.Value, `([\`) {
			values = strings.Split(matcher.Value, "|")
		}
	}
	for i, value := range values {
		one, err := labels.NewMatcher(positive, matcher.Name, value)
		if err != nil || !one.Matches("") && !m.lookup.HasSeries(m.lookup.Names, one) {
			m.removed = append(m.removed, value)
			values[i] = filter.Masked
		}
	}
	return labels.MustNewMatcher(matcher.Type, matcher.Name, strings.Join(values, "|")) // each alternative has compiled
}
