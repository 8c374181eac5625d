package httpauth

import (
	"fmt"
	"testing"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/jwt"
)

func TestClaimsGiveNameRoleAndGroups(t *testing.T) {
	m := ClaimMapping{
		RoleClaim:  "teams",
		Roles:      map[string]auth.Role{"it": auth.Admin, "north": auth.Operator, "staff": auth.Viewer, "guest": auth.Viewer},
		Groups:     map[string][]string{"north": {"b", "a"}, "staff": {AllDevices}},
		NameClaims: []string{"email", "name"},
	}
	for want, claims := range map[string]jwt.Claims{
		"1 admin <nil>":                  {"sub": "1", "teams": "it"},
		"2 none <nil>":                   {"sub": "2", "teams": "guest"},
		"a@example.net viewer <nil>":     {"teams": "staff", "email": "a@example.net", "name": "Ann"},
		"Ann operator &{[] [a b] [] []}": {"teams": []any{"staff", "north"}, "email": "a@example.net", "email_verified": false, "name": "Ann"},
	} {
		who := m.Principal(claims)
		if got := fmt.Sprintf("%s %s %v", who.Name, who.Role, who.Scope); got != want {
			t.Errorf("%v: got %s, want %s", claims, got, want)
		}
	}
}

func TestUnverifiedAddressGrantsNothing(t *testing.T) {
	for _, claim := range []string{"email", "phone_number"} {
		for _, m := range []ClaimMapping{
			{RoleClaim: claim, Roles: map[string]auth.Role{"ann": auth.Operator}},
			{RoleClaim: "team", Roles: map[string]auth.Role{"it": auth.Operator}, GroupsClaim: claim, Groups: map[string][]string{"ann": {"north"}}},
		} {
			for verified, want := range map[any]auth.Role{nil: auth.Operator, true: auth.Operator, false: auth.None, "false": auth.None, 0: auth.None} {
				claims := jwt.Claims{"team": "it", claim: "ann", claim + "_verified": verified}
				if got := m.Principal(claims).Role; got != want {
					t.Errorf("%+v, %v: got %s, want %s", m, claims, got, want)
				}
			}
		}
	}
}

func TestClaimValuesMatchExactly(t *testing.T) {
	roles := map[string]auth.Role{"admins": auth.Admin}
	for name, c := range map[string]struct {
		claim  string
		claims jwt.Claims
		want   auth.Role
	}{
		"one group with a space":      {"groups", jwt.Claims{"groups": "former admins"}, auth.None},
		"another case":                {"groups", jwt.Claims{"groups": []any{"Admins"}}, auth.None},
		"a subgroup in Keycloak":      {"groups", jwt.Claims{"groups": []any{"/guests/admins"}}, auth.None},
		"scopes":                      {"scp", jwt.Claims{"scp": "read admins"}, auth.Admin},
		"unverified in Entra ID":      {"email", jwt.Claims{"email": "admins", "xms_edov": false}, auth.None},
		"a Keycloak client with dots": {"resource_access.iot.example.roles", jwt.Claims{"resource_access": map[string]any{"iot.example": map[string]any{"roles": []any{"admins"}}}}, auth.Admin},
	} {
		m := ClaimMapping{RoleClaim: c.claim, Roles: roles}
		if got := m.Principal(c.claims).Role; got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
