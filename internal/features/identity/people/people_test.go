package people

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/httpauth"
	"github.com/sluice-iot/sluice/internal/auth/jwt"
)

func TestTeamsGiveTheHighestRoleOnlyInItsGroups(t *testing.T) {
	var d Directory
	err := d.Teams().Use(map[string]string{
		"north": `{"value":"n","role":"operator","groups":["north"],"manage":true}`,
		"south": `{"value":"s","role":"operator","groups":["south"],"bearer":true}`,
		"staff": `{"value":"all","role":"viewer"}`,
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		values string
		bearer bool
		want   string
	}{
		{"N other", false, "none <nil>"},
		{"all", false, "viewer <nil>"},
		{"all n", false, "operator &{[] [north] [north] []}"},
		{"s all n", false, "operator &{[] [north south] [north] []}"},
		{"s all n", true, "operator &{[] [south] [] []}"},
	} {
		who := d.Join(auth.Principal{Role: rbac.None}, strings.Fields(c.values), c.bearer)
		if got := fmt.Sprint(who.Role, " ", who.Scope); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
	for _, invalid := range []string{
		`{"role":"viewer"}`,
		`{"value":"n","role":"admin","groups":["north"]}`,
		`{"value":"n","role":"viewer","groups":["north"],"manage":true}`,
		`{"value":"n","role":"operator","manage":true}`,
		`{"value":"n","role":"operator","groups":[""]}`,
	} {
		if _, err := ParseTeam(invalid); err == nil {
			t.Errorf("%s is accepted", invalid)
		}
	}
}

func TestALogoutEndsTheEarlierTokensOfOneUser(t *testing.T) {
	now := time.Unix(1000, 0)
	text, _ := AddLogout("expired", Logout{Tokens: 999_000, Expires: 999_000}, now)("")
	text, _ = AddLogout("Ann@example.net", Logout{Tokens: 1000_000, Expires: 2000_000}, now)(text)
	text, _ = AddLogout("ann@example.net", Logout{Sessions: 1500_000, Expires: 1600_000}, now)(text)
	var d Directory
	if err := d.Logouts().Use(map[string]string{LogoutsKind: text}); err != nil || strings.Contains(text, "expired") {
		t.Fatalf("%s: %v", text, err)
	}
	mapping := &httpauth.ClaimMapping{NameClaims: []string{"email"}}
	for _, c := range []struct {
		claims jwt.Claims
		ended  bool
	}{
		{jwt.Claims{"email": "ann@example.net", "iat": 1000.0}, true},
		{jwt.Claims{"sub": "ann@example.net"}, true},
		{jwt.Claims{"email": "ann@example.net", "iat": 1001.0}, false},
		{jwt.Claims{"email": "bob@example.net", "iat": 1.0}, false},
	} {
		if _, err := d.Bearer(mapping, c.claims); errors.Is(err, ErrLoggedOut) != c.ended {
			t.Errorf("%v: got %v", c.claims, err)
		}
	}
}
