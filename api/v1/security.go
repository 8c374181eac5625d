package v1

import (
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Security answers GET /api/v1/security.
type Security struct {
	Closed       bool                 `json:"closed" doc:"every listener of every node requires credentials"`
	Anonymous    rbac.Role            `json:"anonymous" doc:"the most that any node grants to HTTP requests without credentials"`
	DeviceLogins string               `json:"device_logins" enum:"off,learn,required"`
	Nodes        map[string]rbac.Role `json:"nodes" doc:"what each reachable node grants, which its http.auth.anonymous can restrict further"`
}

// SecurityRequest is the body of POST /api/v1/security/open.
type SecurityRequest struct {
	Anonymous rbac.Role `json:"anonymous" enum:"telemetry,viewer,operator,admin"`
}

// Lockouts answers GET /api/v1/security/lockouts.
type Lockouts struct {
	Lockouts []string `json:"lockouts" nullable:"false" doc:"clients that closing the cluster may lock out"`
	Caller   bool     `json:"caller" doc:"this request has no admin credential"`
}

// CloseRequest has the parameters of POST /api/v1/security/close, which revokes the credentials that anonymous callers have created.
type CloseRequest struct {
	// Keep has the exceptions: token/NAME, claim/NAME, authority/NAME, invitation/NODE, site/ID, device/ID, KeepDevices or KeepAll.
	Keep []string
	// RevokeDevices permits the revocation of device credentials. Without it, they must all be kept.
	RevokeDevices bool
}

// The items of CloseRequest.Keep that cover several credentials.
const (
	KeepAll     = "all"
	KeepDevices = "devices"
)

// Keeps reports whether the credential KIND/NAME stays valid.
func (r CloseRequest) Keeps(name string) bool {
	return slices.ContainsFunc(r.Keep, func(item string) bool {
		return item == name || item == KeepAll || item == KeepDevices && (strings.HasPrefix(name, "device/") || strings.HasPrefix(name, "site/"))
	})
}
