package rbac

// Role is what people and programs may do.
type Role string

// The roles. What a route asks for is one of them, too; Anybody is for routes alone, None for principals alone.
const (
	None      Role = "none"
	Telemetry Role = "telemetry" // sends telemetry, and sees nothing
	Viewer    Role = "viewer"    // sees everything but credentials
	Operator  Role = "operator"  // also sends telemetry, and does what daily work needs
	Admin     Role = "admin"     // also changes the cluster, and who may do what
	Anybody   Role = "anybody"
)

// Roles are those that somebody can have, the least first.
var Roles = []Role{None, Telemetry, Viewer, Operator, Admin}

// May reports whether the role is enough for what needs another one. Nothing is enough for a role that is not known.
func (r Role) May(need Role) bool {
	switch need {
	case Anybody:
		return true
	case Telemetry, Viewer:
		return r == need || r == Operator || r == Admin
	case Operator:
		return r == Operator || r == Admin
	case Admin:
		return r == Admin
	}
	return false
}
