package rbac

import (
	"slices"
)

// Scope restricts a role. An empty list restricts nothing.
type Scope struct {
	Allow  []Permission `json:"allow,omitempty" doc:"the only permitted actions: read, ingest, feed, commands, shadows, alerts, metrics, plan, watch or publish"`
	Groups []string     `json:"groups,omitempty" doc:"only the devices in these groups are accessible"`
	Manage []string     `json:"manage,omitempty" doc:"those of the groups in which an operator may also change attributes, credentials, rules and silences"`

	Consumers []string `json:"consumers,omitempty" doc:"the only consumers of the feed that are accessible; requires the action feed"`
}

// Permission is an action to which a token can be limited.
type Permission string

// The permissions.
const (
	PermitRead     Permission = "read"     // everything that a viewer can read
	PermitIngest   Permission = "ingest"   // send telemetry and findings
	PermitFeed     Permission = "feed"     // create consumers, read and commit
	PermitCommands Permission = "commands" // send, follow and cancel
	PermitShadows  Permission = "shadows"  // read, update and delete
	PermitAlerts   Permission = "alerts"   // list, acknowledge and silence
	PermitMetrics  Permission = "metrics"  // the metrics and the status of the cluster
	PermitPlan     Permission = "plan"     // compare settings of all kinds with the cluster, without their secrets
	PermitWatch    Permission = "watch"    // see the raw messages of all topics
	PermitPublish  Permission = "publish"  // publish on any topic
)

// Role returns the least role that has all of a permission, or "" if that is unknown.
func (p Permission) Role() Role {
	switch p {
	case PermitIngest:
		return Telemetry
	case PermitRead, PermitMetrics, PermitPlan, PermitWatch:
		return Viewer
	case PermitFeed, PermitCommands, PermitShadows, PermitAlerts, PermitPublish:
		return Operator
	}
	return ""
}

// NeedsGrant reports whether only admins have a permission, and those tokens that list it.
func (p Permission) NeedsGrant() bool { return p == PermitWatch || p == PermitPublish }

// Grants reports whether a scope, which may be nil, lists a permission that needs a grant.
func (s *Scope) Grants(p Permission) bool {
	return s != nil && p.NeedsGrant() && slices.Contains(s.Allow, p)
}

// Permits reports whether a scope, which may be nil, includes an action.
func (s *Scope) Permits(p Permission) bool {
	return s == nil || len(s.Allow) == 0 || slices.Contains(s.Allow, p)
}

// HasGroups reports whether a scope, which may be nil, excludes some devices.
func (s *Scope) HasGroups() bool { return s != nil && len(s.Groups) > 0 }

// Manages reports whether a scope, which may be nil, has been granted the management of some groups.
func (s *Scope) Manages() bool { return s != nil && len(s.Manage) > 0 }
