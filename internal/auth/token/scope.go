package token

import (
	"errors"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/telemetry"
)

// groupsMax keeps the groups within half of a filter expression.
const groupsMax = 16

// Restrict limits a token. It refuses a scope with which the token could not do its job.
func (t *Token) Restrict(scope rbac.Scope) error {
	switch {
	case len(scope.Allow) == 0 && len(scope.Groups) == 0:
		return errors.New("the scope is empty: name actions or groups, or omit it")
	case t.Role == rbac.Admin:
		return errors.New("an admin token cannot be limited: use the role operator")
	case scope.Manages() && (t.Role != rbac.Operator || len(scope.Allow) > 0):
		return errors.New("managing groups requires the role operator with all its actions, because rules send commands and credentials send telemetry")
	case slices.ContainsFunc(scope.Manage, func(group string) bool { return !slices.Contains(scope.Groups, group) }):
		return errors.New("a token can manage only the groups to which it is limited")
	case len(scope.Consumers) > 0 && !slices.Contains(scope.Allow, rbac.PermitFeed):
		return errors.New("a token that is limited to consumers requires the action feed")
	case slices.Contains(scope.Consumers, ""):
		return errors.New("the name of a consumer is empty")
	case len(scope.Groups) > groupsMax:
		return fmt.Errorf("the token has %d groups, the limit is %d: add the devices to a common group", len(scope.Groups), groupsMax)
	}
	for _, p := range scope.Allow {
		switch {
		case p.Role() == "":
			return fmt.Errorf("unknown action %.40q: use read, ingest, feed, commands, shadows, alerts, metrics, plan, watch or publish", p)
		case !t.Role.May(p.Role()):
			return fmt.Errorf("the action %s requires the role %s", p, p.Role())
		case scope.HasGroups() && (p == rbac.PermitFeed || p == rbac.PermitMetrics || p == rbac.PermitPlan || p.NeedsGrant()):
			return fmt.Errorf("the action %s covers all devices, and cannot be limited to groups", p)
		}
	}
	for _, group := range scope.Groups {
		if err := telemetry.CheckGroup(group); err != nil {
			return err
		}
	}
	t.Scope = &scope
	return nil
}

// UsesGroup reports whether any token is limited to a group.
func (t *Tokens) UsesGroup(group string) bool {
	for _, k := range *t.byID.Load() {
		if k.Scope != nil && slices.Contains(k.Scope.Groups, group) {
			return true
		}
	}
	return false
}
