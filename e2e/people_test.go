package e2e

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

type claims = map[string]any

// identityProvider logs in whoever its claims describe. TestConsoleLoginWithOIDC uses a real one.
type identityProvider struct {
	*httptest.Server
	mu          sync.Mutex
	token, info claims
}

func startIdentityProvider(t *testing.T) *identityProvider {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	signer, _ := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: key}, nil)
	p := &identityProvider{}
	p.Server = testenv.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		defer p.mu.Unlock()
		var answer any
		switch r.URL.Path {
		case "/authorize":
			http.Redirect(w, r, r.FormValue("redirect_uri")+"?code="+r.FormValue("nonce")+"&state="+r.FormValue("state"), http.StatusFound)
			return
		case "/keys":
			answer = jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public()}}}
		case "/userinfo":
			answer = p.info
		case "/token":
			standard := claims{"iss": p.URL, "aud": "sluice", "exp": time.Now().Add(time.Hour).Unix(), "nonce": r.FormValue("code")}
			id, _ := jwt.Signed(signer).Claims(standard).Claims(p.token).Serialize()
			answer = claims{"token_type": "Bearer", "access_token": "opaque", "id_token": id}
		default:
			answer = claims{
				"issuer": p.URL, "authorization_endpoint": p.URL + "/authorize", "token_endpoint": p.URL + "/token",
				"jwks_uri": p.URL + "/keys", "userinfo_endpoint": p.URL + "/userinfo",
			}
		}
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(answer)
	}))
	return p
}

// visitor is a browser with its cookies.
type visitor struct {
	t *testing.T
	*http.Client
	address string
}

func (p *identityProvider) logIn(t *testing.T, n *devcluster.Node, token, info claims) visitor {
	t.Helper()
	p.mu.Lock()
	p.token = token
	p.info = claims{"sub": token["sub"]}
	maps.Copy(p.info, info)
	p.mu.Unlock()
	jar, _ := cookiejar.New(nil)
	v := visitor{t, &http.Client{Jar: jar}, n.URL()}
	v.status("GET", "/login/oidc")
	return v
}

func (v visitor) status(method, path string) (int, string) {
	v.t.Helper()
	req, _ := http.NewRequestWithContext(v.t.Context(), method, v.address+path, nil)
	res, err := v.Do(req)
	if err != nil {
		v.t.Fatal(err)
	}
	defer res.Body.Close()
	page, _ := io.ReadAll(res.Body)
	return res.StatusCode, string(page)
}

func (v visitor) expect(when string, want int, path string) {
	v.t.Helper()
	if got, page := v.status("GET", path); got != want {
		v.t.Errorf("%s: %s has the status %d, want %d: %.2000s", when, path, got, want, page)
	}
}

func (v visitor) copy() visitor {
	address, _ := url.Parse(v.address)
	jar, _ := cookiejar.New(nil)
	jar.SetCookies(address, v.Jar.Cookies(address))
	v.Client = &http.Client{Jar: jar}
	return v
}

func TestTeamsAndLogoutsNeedNoRestart(t *testing.T) {
	testcluster.Simulate(t, testTeamsAndLogoutsNeedNoRestart)
}

func testTeamsAndLogoutsNeedNoRestart(t *testing.T) {
	provider := startIdentityProvider(t)
	admin := closedNode(t, func(o *devcluster.Options) {
		for _, setting := range []string{"ISSUER=" + provider.URL, "CLIENT_ID=sluice", "CLAIM=email", "GROUPS_CLAIM=teams", "ROLES=ann@example.net=admin", "GROUPS=staff=*"} {
			o.Environ = append(o.Environ, "SLUICE_HTTP_AUTH_OIDC_"+setting)
		}
	})
	n := admin.node
	admin.run(0, "", "group add north pump-north")
	admin.run(0, "", "group add south pump-south")
	annsClaims := claims{"sub": "1", "email": "ann@example.net"}
	bobsClaims := claims{"sub": "2", "email": "bob@example.net", "teams": []string{"Team North"}}
	ann := provider.logIn(t, n, annsClaims, nil)
	ann.expect("an address that is not marked", 200, "/audit")
	provider.logIn(t, n, claims{"sub": "3", "email": "ann@example.net"}, claims{"email": "ann@example.net", "email_verified": false}).
		expect("an address that only UserInfo marks as unverified", 401, "/audit")
	provider.logIn(t, n, claims{"sub": "1", "email": "ann@example.net", "azp": "other"}, nil).expect("a token of another client", 401, "/audit")
	provider.logIn(t, n, bobsClaims, nil).expect("before the team exists", 401, "/devices")
	testenv.Eventually(t, "the audit log has the values of the claim", func() bool { return strings.Contains(admin.run(0, "", "audit export"), "Team North") })

	admin.run(0, `{kind: team, name: north, spec: {value: Team North, role: operator, groups: [north], manage: true}}`, "apply -f -")
	ann.expect("after a team was added", 200, "/audit")
	bob := provider.logIn(t, n, bobsClaims, nil)
	bob.expect("the team's device", 200, "/devices/pump-north")
	bob.expect("another device", 404, "/devices/pump-south")

	stolen := bob.copy()
	stolen.expect("a copy of the cookie", 200, "/devices")
	bob.status("POST", "/logout")
	stolen.expect("the copy after a logout", 401, "/devices")
	bob = provider.logIn(t, n, bobsClaims, nil)
	bob.expect("the next login", 200, "/devices")
	admin.run(0, "", "user logout Bob@example.net")
	bob.expect("after an administrator's logout", 401, "/devices")
	ann.expect("another user", 200, "/audit")

	bob = provider.logIn(t, n, bobsClaims, nil)
	admin.run(0, "", "settings delete team north")
	bob.expect("after the team was deleted", 403, "/devices")
}
