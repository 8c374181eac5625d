package people

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/httpauth"
	"github.com/sluice-iot/sluice/internal/auth/jwt"
)

// LogoutsKind names the kind of setting and its only document.
const LogoutsKind = "logouts"

// LogoutMemory is the least time for which an administrator's logout is kept. Providers issue bearer tokens for a day at most.
const LogoutMemory = 30 * 24 * time.Hour

// Logout ends the logins of one user. Times are Unix milliseconds.
type Logout struct {
	Sessions int64 `json:"sessions"`         // console logins up to this time are invalid
	Tokens   int64 `json:"tokens,omitempty"` // and so are the JWTs that were issued up to this time
	Expires  int64 `json:"expires"`          // all of them have expired by then
}

// logouts is keyed by the name or subject of a user, in lower case.
type logouts map[string]Logout

func parseLogouts(text string) (logouts, error) {
	all := logouts{}
	if text == "" {
		return all, nil
	}
	if err := json.Unmarshal([]byte(text), &all); err != nil {
		return nil, fmt.Errorf("parse the logouts: %w", err)
	}
	return all, nil
}

// Logouts describes the setting.
func (d *Directory) Logouts() settings.Kind {
	return settings.Kind{
		Name: LogoutsKind, Max: 1, BytesMax: meta.DocumentBytesMax,
		Check: func(texts map[string]string, name string) error {
			_, err := parseLogouts(texts[name])
			return err
		},
		Use: func(texts map[string]string) error {
			all, err := parseLogouts(texts[LogoutsKind])
			if err == nil {
				d.logouts.Store(&all)
			}
			return err
		},
	}
}

// AddLogout returns the edit of the document that records a logout, and removes the expired ones.
func AddLogout(user string, added Logout, now time.Time) func(string) (string, error) {
	return func(old string) (string, error) {
		all, err := parseLogouts(old)
		if err != nil {
			return "", err
		}
		maps.DeleteFunc(all, func(_ string, l Logout) bool { return l.Expires < now.UnixMilli() })
		key := strings.ToLower(user)
		all[key] = all[key].merge(added)
		text, err := json.Marshal(all)
		return string(text), err
	}
}

func (l Logout) merge(other Logout) Logout {
	return Logout{Sessions: max(l.Sessions, other.Sessions), Tokens: max(l.Tokens, other.Tokens), Expires: max(l.Expires, other.Expires)}
}

// LogoutOf returns the latest logout under any of a user's names, or the zero value.
func (d *Directory) LogoutOf(names ...string) (latest Logout) {
	if all := d.logouts.Load(); all != nil {
		for _, name := range names {
			latest = latest.merge((*all)[strings.ToLower(name)])
		}
	}
	return latest
}

// ErrLoggedOut refuses a login that has been ended.
var ErrLoggedOut = errors.New("the login was ended by a logout or an administrator: log in again")

// Bearer maps the verified claims of a JWT. A token without the claim iat counts as issued before any logout.
func (d *Directory) Bearer(mapping *httpauth.ClaimMapping, claims jwt.Claims) (auth.Principal, error) {
	who := mapping.Principal(claims)
	issued, _ := claims["iat"].(float64)
	if ended := d.LogoutOf(who.Name, claims.Subject()).Tokens; ended > 0 && int64(issued*1000) <= ended {
		return auth.Principal{}, ErrLoggedOut
	}
	return d.Join(who, mapping.Values(claims), true), nil
}
