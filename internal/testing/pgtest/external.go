package pgtest

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
)

// Connect returns a Server for one that runs already, at the postgres:// URL of a superuser. It
// supports Addr, URL, Database, Exec, Pool and Close, which leaves the server running. Each of its
// databases is dropped when its test ends.
func Connect(address string) (*Server, error) {
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" {
		return nil, errors.New("invalid URL of the test server: want postgres://user:password@host:port/database")
	}
	if u.Port() == "" {
		u.Host += ":5432"
	}
	dir, err := os.MkdirTemp("", "pgtest-") // for a pooler
	if err != nil {
		return nil, fmt.Errorf("make the server's directory: %w", err)
	}
	s := &Server{dir: dir, external: u, prefix: "sluice_" + strings.ToLower(rand.Text()[:8]) + "_"}
	if os.Geteuid() == 0 {
		if err := s.giveAway(); err != nil {
			return nil, errors.Join(err, s.Close())
		}
	}
	return s, nil
}
