// Package auth says who somebody is and what that one may do, for the HTTP API, the command line and MQTT alike.
//
// It owns the words that all of them share, and no state. How somebody proves to be who they say is in the packages
// below it: internal/auth/token, internal/auth/jwt, and internal/auth/httpauth, which puts them together for HTTP requests.
package auth

import (
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Principal is who acts: a person, a program or a device.
type Principal struct {
	Name       string      // "" is nobody in particular
	Role       rbac.Role   // over HTTP and with the command line
	Credential string      // what kind has proven it: "token", "jwt", "certificate"; "" if nobody asked
	Scope      *rbac.Scope // restricts the role; nil: all of it applies
}
