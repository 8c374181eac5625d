package httpauth

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/jwt"
)

// AllDevices is the group that lifts the limit to groups. No real group has this name.
const AllDevices = "*"

// ClaimMapping derives a principal from the claims of an identity provider.
type ClaimMapping struct {
	RoleClaim   string
	Roles       map[string]rbac.Role // by claim value; the highest applies
	GroupsClaim string               // "" is RoleClaim
	// Groups has device groups by claim value. Unless it is empty, a user without a match has no access.
	Groups     map[string][]string
	NameClaims []string // the first that is present replaces sub
}

// Principal maps verified claims.
func (m *ClaimMapping) Principal(claims jwt.Claims) auth.Principal {
	who := auth.Principal{Name: claims.Subject(), Role: rbac.None, Credential: "jwt"}
	for _, claim := range slices.Backward(m.NameClaims) {
		if isVerified(claims, claim) {
			who.Name = cmp.Or(claims.Text(claim), who.Name)
		}
	}
	values := verifiedTexts(claims, m.RoleClaim)
	for _, role := range rbac.Roles {
		if slices.ContainsFunc(values, func(value string) bool { return m.Roles[value] == role }) {
			who.Role = role
		}
	}
	if len(m.Groups) == 0 || who.Role == rbac.Admin {
		return who
	}
	switch groups := m.groupsOf(claims, who.Role); {
	case len(groups) == 0:
		who.Role = rbac.None
	case !slices.Contains(groups, AllDevices):
		who.Scope = &rbac.Scope{Groups: groups}
	}
	return who
}

// groupsOf skips the values that have a lesser role, so that a viewer of one group and operator of another cannot operate both.
func (m *ClaimMapping) groupsOf(claims jwt.Claims, role rbac.Role) (groups []string) {
	for _, value := range verifiedTexts(claims, cmp.Or(m.GroupsClaim, m.RoleClaim)) {
		if own, mapped := m.Roles[value]; !mapped || own.May(role) {
			groups = append(groups, m.Groups[value]...)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// Values returns the values of the claims that give roles and groups.
func (m *ClaimMapping) Values(claims jwt.Claims) []string {
	values := slices.Concat(verifiedTexts(claims, m.RoleClaim), verifiedTexts(claims, cmp.Or(m.GroupsClaim, m.RoleClaim)))
	slices.Sort(values)
	return slices.Compact(values)
}

// Claims returns the names of the claims that give roles and groups.
func (m *ClaimMapping) Claims() []string {
	return slices.Compact([]string{m.RoleClaim, cmp.Or(m.GroupsClaim, m.RoleClaim)})
}

// verifiers names the claims that say whether the provider has verified an address (OpenID Connect Core, section 5.1).
// Entra ID sends xms_edov instead.
var verifiers = map[string][]string{"email": {"email_verified", "xms_edov"}, "phone_number": {"phone_number_verified"}}

// LacksVerification reports whether the mapping depends on an address of which the claims do not say whether it is verified.
func (m *ClaimMapping) LacksVerification(claims jwt.Claims) bool {
	return slices.ContainsFunc(m.Claims(), func(claim string) bool {
		names := verifiers[claim]
		return names != nil && !slices.ContainsFunc(names, func(name string) bool { return claims[name] != nil })
	})
}

// isVerified reports false for an address that the provider does not mark as verified, unless it says nothing. The user may have
// entered the address of another person.
func isVerified(claims jwt.Claims, claim string) bool {
	return !slices.ContainsFunc(verifiers[claim], func(name string) bool {
		mark := strings.ToLower(fmt.Sprint(claims[name])) // Amazon Cognito sends a string
		return claims[name] != nil && mark != "true" && mark != "1"
	})
}

// Explain says what the claims that give roles and groups contain, for a user who gets no access.
func (m *ClaimMapping) Explain(claims jwt.Claims) string {
	var parts []string
	elsewhere, _ := claims["_claim_names"].(map[string]any)
	for _, claim := range m.Claims() {
		switch values := claims.Texts(claim); {
		case !isVerified(claims, claim):
			parts = append(parts, fmt.Sprintf("the provider has not verified the claim %q", claim))
		case len(values) > 0:
			parts = append(parts, fmt.Sprintf("the claim %q has the values %q", claim, values))
		case elsewhere[claim] != nil || claim == "groups" && claims["hasgroups"] != nil:
			parts = append(parts, fmt.Sprintf("the provider omitted the claim %q, because the user has too many groups: send only the application's groups, or use its roles", claim))
		default:
			parts = append(parts, fmt.Sprintf("the claim %q is missing; the provider sent %q", claim, slices.Sorted(maps.Keys(claims))))
		}
	}
	return strings.Join(parts, "; ")
}

func verifiedTexts(claims jwt.Claims, claim string) []string {
	if !isVerified(claims, claim) {
		return nil
	}
	return claims.Texts(claim)
}
