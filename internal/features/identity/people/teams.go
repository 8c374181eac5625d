package people

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/token"
	"github.com/sluice-iot/sluice/telemetry"
)

// TeamsKind names the teams among the settings.
const TeamsKind = "teams"

const (
	teamsMax     = 512
	teamBytesMax = 8 << 10
)

// Team gives access to the users whose claim has a value.
type Team struct {
	Value  string    `json:"value"`
	Role   rbac.Role `json:"role"`
	Groups []string  `json:"groups,omitempty"` // none: all devices
	Manage bool      `json:"manage,omitempty"` // see auth.Scope
	// Bearer extends the team from console logins to the tokens of http.auth.jwt, whose issuer may be another one.
	Bearer bool `json:"bearer,omitempty"`
}

// ParseTeam reads and validates a document.
func ParseTeam(text string) (t Team, _ error) {
	if err := json.Unmarshal([]byte(text), &t); err != nil {
		return t, fmt.Errorf("parse the team: %w", err)
	}
	switch {
	case t.Value == "":
		return t, errors.New("value is missing: use the value that the team's members have in their claim")
	case t.Role == rbac.None || !slices.Contains(rbac.Roles, t.Role):
		return t, fmt.Errorf("invalid role %.40q: use telemetry, viewer, operator or admin", t.Role)
	case len(t.Groups) == 0 && t.Manage:
		return t, errors.New("manage requires groups: without them, an operator manages all devices")
	case len(t.Groups) == 0:
		return t, nil
	}
	limited := token.Token{Role: t.Role}
	return t, limited.Restrict(*t.scope())
}

func (t *Team) scope() *rbac.Scope {
	switch {
	case len(t.Groups) == 0:
		return nil
	case t.Manage:
		return &rbac.Scope{Groups: t.Groups, Manage: t.Groups}
	}
	return &rbac.Scope{Groups: t.Groups}
}

// Directory holds the settings that are in force on a node. The zero value has none.
type Directory struct {
	teams   atomic.Pointer[map[string][]Team] // by value
	logouts atomic.Pointer[logouts]
}

// Teams describes the settings of teams.
func (d *Directory) Teams() settings.Kind {
	check := func(texts map[string]string, name string) error {
		if !telemetry.ValidDeviceID(name) {
			return fmt.Errorf("invalid team name %.140q: use letters, digits and . _ : @ = ~ -", name)
		}
		_, err := ParseTeam(texts[name])
		return err
	}
	return settings.Kind{Name: TeamsKind, Max: teamsMax, BytesMax: teamBytesMax, Check: check, Use: d.useTeams}
}

func (d *Directory) useTeams(texts map[string]string) (problems error) {
	byValue := map[string][]Team{}
	for name, text := range texts {
		t, err := ParseTeam(text)
		if err != nil {
			problems = errors.Join(problems, fmt.Errorf("%s: %w", name, err))
			continue
		}
		byValue[t.Value] = append(byValue[t.Value], t)
	}
	d.teams.Store(&byValue)
	return problems
}

func (d *Directory) byValue() map[string][]Team {
	if teams := d.teams.Load(); teams != nil {
		return *teams
	}
	return nil
}

// Known returns those values of a claim that belong to a team.
func (d *Directory) Known(values []string) []string {
	teams := d.byValue()
	return slices.DeleteFunc(slices.Clone(values), func(value string) bool { return teams[value] == nil })
}

// UsesGroup reports whether any team is limited to a group.
func (d *Directory) UsesGroup(group string) bool {
	for _, teams := range d.byValue() {
		if slices.ContainsFunc(teams, func(t Team) bool { return slices.Contains(t.Groups, group) }) {
			return true
		}
	}
	return false
}

// Join adds the access of the teams with some values. The highest role applies, in the groups of all teams that have this role.
func (d *Directory) Join(who auth.Principal, values []string, bearer bool) auth.Principal {
	teams := d.byValue()
	for _, value := range values {
		for _, t := range teams[value] {
			switch rank := slices.Index(rbac.Roles, t.Role) - slices.Index(rbac.Roles, who.Role); {
			case bearer && !t.Bearer:
			case rank > 0:
				who.Role = t.Role
				who.Scope = t.scope()
			case rank == 0:
				who.Scope = unite(who.Scope, t.scope())
			}
		}
	}
	return who
}

func unite(a, b *rbac.Scope) *rbac.Scope {
	if a == nil || b == nil {
		return nil
	}
	return &rbac.Scope{Groups: union(a.Groups, b.Groups), Manage: union(a.Manage, b.Manage)}
}

func union(a, b []string) []string {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}
