package httpauth

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/auth"
	"github.com/sluice-iot/sluice/auth/jwt"
)

// AllDevices is the group that lifts the limit to groups. No real group has this name.
const AllDevices = "*"

// ClaimMapping derives a principal from the claims of an identity provider.
type ClaimMapping struct {
	RoleClaim   string
	Roles       map[string]auth.Role // by claim value; the highest applies
	GroupsClaim string               // "" is RoleClaim
	// Groups has device groups by claim value. Unless it is empty, a user without a match has no access.
	Groups     map[string][]string
	NameClaims []string // the first that is present replaces sub
}

// Principal maps verified claims.
func (m *ClaimMapping) Principal(claims jwt.Claims) auth.Principal {
	who := auth.Principal{Name: claims.Subject(), Role: auth.None, Credential: "jwt"}
	for _, claim := range slices.Backward(m.NameClaims) {
		if isVerified(claims, claim) {
			who.Name = cmp.Or(claims.Text(claim), who.Name)
		}
	}
	values := verifiedTexts(claims, m.RoleClaim)
	for _, role := range auth.Roles {
		if slices.ContainsFunc(values, func(value string) bool { return m.Roles[value] == role }) {
			who.Role = role
		}
	}
	if len(m.Groups) == 0 || who.Role == auth.Admin {
		return who
	}
	switch groups := m.groupsOf(claims, who.Role); {
	case len(groups) == 0:
		who.Role = auth.None
	case !slices.Contains(groups, AllDevices):
		who.Scope = &auth.Scope{Groups: groups}
	}
	return who
}

// groupsOf skips the values that have a lesser role, so that a viewer of one group and operator of another cannot operate both.
func (m *ClaimMapping) groupsOf(claims jwt.Claims, role auth.Role) (groups []string) {
	for _, value := range verifiedTexts(claims, cmp.Or(m.GroupsClaim, m.RoleClaim)) {
		if own, mapped := m.Roles[value]; !mapped || own.May(role) {
			groups = append(groups, m.Groups[value]...)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// isVerified reports false for an address that the provider marks as unverified (OpenID Connect Core, section 5.1). Its user
// may have entered that of another person.
func isVerified(claims jwt.Claims, claim string) bool {
	if claim != "email" && claim != "phone_number" {
		return true
	}
	return !strings.EqualFold(fmt.Sprint(claims[claim+"_verified"]), "false") // Amazon Cognito sends a string
}

func verifiedTexts(claims jwt.Claims, claim string) []string {
	if !isVerified(claims, claim) {
		return nil
	}
	return claims.Texts(claim)
}
