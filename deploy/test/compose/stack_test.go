//go:build deploy

package compose

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/deploy/test/engine"
)

// model is compose.yaml as compose understands it.
type model struct {
	Services map[string]struct {
		Image string
		Ports []struct {
			HostIP string `json:"host_ip"`
			Target int
		}
		Volumes []struct{ Type, Source, Target string }
	}
}

// stack is compose.yaml, unchanged, with the services that have an image.
type stack struct {
	engine.Shell
	model
	services []string
	api      *client.Client
	ownToken bool // api needs the token that the stack generates
}

var brokers = []string{"127.0.0.1:1883", "127.0.0.1:1884", "127.0.0.1:1885"}

func read(t *testing.T) *stack {
	t.Helper()
	engine.Require(t)
	s := &stack{Shell: engine.Top(t).With("IMAGE=", "COMPOSE_PROJECT_NAME=sluice")}
	if err := json.Unmarshal([]byte(s.compose(t, "config", "--format", "json")), &s.model); err != nil {
		t.Fatal(err)
	}
	return s
}

// start brings up the nodes, their database, and more services.
func start(t *testing.T, more ...string) *stack {
	t.Helper()
	s := read(t)
	s.Shell = s.With("COMPOSE_FILE=compose.yaml:deploy/test/compose/testdata/open.yaml")
	return s.start(t, "", more...)
}

func (s *stack) start(t *testing.T, token string, more ...string) *stack {
	t.Helper()
	dist := t.TempDir()
	s.Run(t, "make", "image", "DIST="+dist, "IMAGE="+s.Services["n0"].Image)
	archive, _ := filepath.Glob(dist + "/*.tar")
	s.Run(t, "podman", "load", "-q", "-i", archive[0])
	for _, name := range append(more, "timescaledb") {
		s.Run(t, "deploy/test/compose/stand-in.sh", name, s.Services[name].Image)
	}
	s.services = append([]string{"init"}, more...)
	var err error
	if s.api, err = client.New(client.Config{URL: "http://127.0.0.1:8080", Token: token}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		s.api.Close()
		if t.Failed() {
			t.Log(s.Try("docker-compose", "logs", "--tail", "25"))
		}
		s.compose(t, "down", "--volumes", "--timeout", "0")
	})
	s.up(t)
	return s
}

func (s *stack) compose(t *testing.T, arguments ...string) string {
	t.Helper()
	return s.Run(t, append([]string{"docker-compose"}, arguments...)...)
}

func (s *stack) up(t *testing.T) {
	t.Helper()
	s.compose(t, append([]string{"up", "--detach", "--no-build", "--pull", "never"}, s.services...)...)
	if code := s.Run(t, "podman", "wait", "sluice-init-1"); code != "0" {
		t.Fatalf("init has ended with %s", code)
	}
	if s.ownToken {
		s.api = s.api.WithToken(s.Run(t, "podman", "exec", "sluice-timescaledb-1", "cat", "/run/passwords/admin-token"))
	}
	engine.Healthy(t, s.api)
}

// asGrafana runs SQL over the network, with the role, the password file and the user id of Grafana.
func (s *stack) asGrafana(sql string) (string, error) {
	return s.Try("podman", "exec", "--user", "472:0", "sluice-timescaledb-1", "sh", "-c",
		`PGPASSWORD=$(cat /run/passwords/grafana) psql -At -h timescaledb -U grafana telemetry -c "$0"`, sql)
}

func (s *stack) hasRows(t *testing.T, messages int64) {
	t.Helper()
	engine.Until(t, "a row for each message", func() error {
		got, err := s.asGrafana("select count(*) from telemetry where sensor = 'temperature'")
		return errors.Join(err, engine.Equal(got, strconv.FormatInt(messages, 10)))
	})
}

func (s *stack) prometheusFinds(t *testing.T, query string) {
	t.Helper()
	answers(t, "http://127.0.0.1:9090/api/v1/query?query="+url.QueryEscape(query), `"value":`)
}

// answers waits until a page has all parts.
func answers(t *testing.T, page string, parts ...string) {
	t.Helper()
	engine.Until(t, page, func() error {
		r, err := http.Get(page)
		if err != nil {
			return err
		}
		defer r.Body.Close()
		body, err := io.ReadAll(r.Body)
		for _, part := range parts {
			if !strings.Contains(string(body), part) {
				return fmt.Errorf("%q is missing in %.2000s", part, body)
			}
		}
		return err
	})
}
