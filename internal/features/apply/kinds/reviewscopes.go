package kinds

import (
	"context"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/auth/token"
	"github.com/sluice-iot/sluice/internal/control/limits"
	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/features/apply"
	"github.com/sluice-iot/sluice/internal/features/identity/people"
	"github.com/sluice-iot/sluice/telemetry"
)

// scopeChange has the groups to which a token or login is limited, before and after a request.
type scopeChange struct{ before, after []string }

// reviewScopes counts the tokens and logins that lose devices through regrouping. It does not name them, because only administrators
// may list them.
func (r *reviewer) reviewScopes(ctx context.Context, cause v1.SettingID) {
	// Devices with the same old and new groups share their outcome.
	moves := map[[2]string]rules.Tally{}
	for id, groups := range r.regrouped {
		move := [2]string{strings.Join(r.groups.groupsOf[id], ","), groups}
		tally := moves[move]
		tally.Count++
		if tally.Example == "" || id < tally.Example {
			tally.Example = id
		}
		moves[move] = tally
	}
	r.reportScopes(cause, "tokens", r.tokenScopes(ctx), moves)
	r.reportScopes(cause, "teams", r.teamScopes(ctx), moves)
}

func (r *reviewer) reportScopes(cause v1.SettingID, holders string, scopes []scopeChange, moves map[[2]string]rules.Tally) {
	losers := map[int]bool{}
	confirm := r.strict
	var devices rules.Tally
	for move, tally := range moves {
		lost := false
		for i, scope := range scopes {
			if inScope(move[0], scope.before) && !inScope(move[1], scope.after) {
				losers[i] = true
				lost = true
				confirm = confirm || r.removesAny(scope.before)
			}
		}
		if lost {
			devices.Count += tally.Count
		}
		if lost && (devices.Example == "" || tally.Example < devices.Example) {
			devices.Example = tally.Example
		}
	}
	if len(losers) > 0 {
		r.add(cause, v1.EffectLockedOut, len(losers), confirm, "%s that lose access to its devices: %d; devices: %d, such as %s",
			holders, len(losers), devices.Count, devices.Example)
	}
}

// removesAny reports whether the request leaves one of the groups without members.
func (r *reviewer) removesAny(groups []string) bool {
	return slices.ContainsFunc(r.changesOf("group"), func(c apply.Change) bool { return c.After == nil && slices.Contains(groups, c.Name) })
}

func inScope(groups string, scope []string) bool {
	for group := range telemetry.Items(groups) {
		if slices.Contains(scope, group) {
			return true
		}
	}
	return false
}

func (r *reviewer) tokenScopes(ctx context.Context) (scopes []scopeChange) {
	after := r.Documents.Texts(ctx, token.Kind)
	for name, text := range r.Documents.Base(ctx, token.Kind) {
		old, _ := token.Parse(text) // an invalid token has no access
		if next, _ := token.Parse(after[name]); old.Scope.HasGroups() && next.Scope.HasGroups() {
			scopes = append(scopes, scopeChange{old.Scope.Groups, next.Scope.Groups})
		}
	}
	return scopes
}

// teamScopes has the teams among the settings, and those of the nodes' configuration, which no request changes.
func (r *reviewer) teamScopes(ctx context.Context) (scopes []scopeChange) {
	after := r.Documents.Texts(ctx, people.TeamsKind)
	for name, text := range r.Documents.Base(ctx, people.TeamsKind) {
		old, _ := people.ParseTeam(text) // an invalid team has no access
		if next, _ := people.ParseTeam(after[name]); len(next.Groups) > 0 {
			scopes = append(scopes, scopeChange{old.Groups, next.Groups})
		}
	}
	inForce, _ := limits.Texts(r.Meta.State())
	for _, key := range []string{"http.auth.jwt.groups", "http.auth.oidc.groups"} {
		byValue := map[string][]string{}
		for item := range strings.SplitSeq(inForce[key], ",") {
			if i := strings.LastIndexByte(item, '='); i > 0 {
				byValue[item[:i]] = append(byValue[item[:i]], item[i+1:])
			}
		}
		for _, groups := range byValue {
			if !slices.Contains(groups, "*") {
				scopes = append(scopes, scopeChange{groups, groups})
			}
		}
	}
	return scopes
}
