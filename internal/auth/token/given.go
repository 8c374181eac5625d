package token

import (
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
)

// GivenMin is the least length of a token that comes from the configuration: 24 random letters and digits have
// more than 120 bits.
const GivenMin = 24

// Give adds a token of the node's configuration, which counts for as long as it is there; "" is none. It is called
// before anybody is served.
func (t *Tokens) Give(secret string, role rbac.Role) {
	if secret != "" {
		t.given = append(t.given, Token{Hash: hash(secret), Role: role})
	}
}

// Given finds a token of the configuration.
func (t *Tokens) Given(secret string) (auth.Principal, bool) {
	for i := range t.given {
		if g := &t.given[i]; g.proves(secret) {
			return auth.Principal{Name: "http.auth." + string(g.Role) + "_token", Role: g.Role}, true
		}
	}
	return auth.Principal{}, false
}
