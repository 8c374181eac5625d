package httpauth

import (
	"fmt"
	"testing"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth/jwt"
)

func TestClaimsGiveNameRoleAndGroups(t *testing.T) {
	m := ClaimMapping{
		RoleClaim:  "teams",
		Roles:      map[string]rbac.Role{"it": rbac.Admin, "north": rbac.Operator, "staff": rbac.Viewer, "guest": rbac.Viewer},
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
			{RoleClaim: claim, Roles: map[string]rbac.Role{"ann": rbac.Operator}},
			{RoleClaim: "team", Roles: map[string]rbac.Role{"it": rbac.Operator}, GroupsClaim: claim, Groups: map[string][]string{"ann": {"north"}}},
		} {
			for verified, want := range map[any]rbac.Role{nil: rbac.Operator, true: rbac.Operator, false: rbac.None, "false": rbac.None, 0: rbac.None} {
				claims := jwt.Claims{"team": "it", claim: "ann", claim + "_verified": verified}
				if got := m.Principal(claims).Role; got != want {
					t.Errorf("%+v, %v: got %s, want %s", m, claims, got, want)
				}
			}
		}
	}
}

func TestClaimValuesMatchExactly(t *testing.T) {
	roles := map[string]rbac.Role{"admins": rbac.Admin}
	for name, c := range map[string]struct {
		claim  string
		claims jwt.Claims
		want   rbac.Role
	}{
		"one group with a space":      {"groups", jwt.Claims{"groups": "former admins"}, rbac.None},
		"another case":                {"groups", jwt.Claims{"groups": []any{"Admins"}}, rbac.None},
		"a subgroup in Keycloak":      {"groups", jwt.Claims{"groups": []any{"/guests/admins"}}, rbac.None},
		"scopes":                      {"scp", jwt.Claims{"scp": "read admins"}, rbac.Admin},
		"unverified in Entra ID":      {"email", jwt.Claims{"email": "admins", "xms_edov": false}, rbac.None},
		"a Keycloak client with dots": {"resource_access.iot.example.roles", jwt.Claims{"resource_access": map[string]any{"iot.example": map[string]any{"roles": []any{"admins"}}}}, rbac.Admin},
	} {
		m := ClaimMapping{RoleClaim: c.claim, Roles: roles}
		if got := m.Principal(c.claims).Role; got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
