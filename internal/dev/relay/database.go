package relay

import (
	"cmp"
	"errors"
	"net"
	"net/url"
)

// ForDatabase starts a relay to the server of a postgres:// URL, and returns the URL that connects through it.
func ForDatabase(database string) (*Relay, string, error) {
	u, err := url.Parse(database)
	if err != nil || u.Hostname() == "" || u.Scheme != "postgres" && u.Scheme != "postgresql" {
		return nil, "", errors.New("invalid database URL: specify an empty database as postgres://USER@HOST:PORT/NAME")
	}
	r := &Relay{Target: net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "5432"))}
	if err := r.Listen(); err != nil {
		return nil, "", err
	}
	u.Host = r.Addr()
	return r, u.String(), nil
}
