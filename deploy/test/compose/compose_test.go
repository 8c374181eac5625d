//go:build deploy

package compose

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/deploy/test/engine"
)

// All that can be said of Grafana, Loki and Jaeger without running them is here.
func TestFileIsConsistent(t *testing.T) {
	s := read(t)
	listens := map[string]bool{"timescaledb:5432": true}
	for name, service := range s.Services {
		if !strings.Contains(service.Image, ":") || strings.Contains(service.Image, "latest") {
			t.Errorf("%s: the image %s is not pinned", name, service.Image)
		}
		for _, p := range service.Ports {
			listens[fmt.Sprint(name, ":", p.Target)] = true
			if p.HostIP != "127.0.0.1" {
				t.Errorf("%s: port %d is open to other machines", name, p.Target)
			}
		}
		for _, v := range service.Volumes {
			if _, err := os.Stat(v.Source); v.Type == "bind" && err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
	var grafana struct{ Datasources []struct{ Name, URL string } }
	b, err := os.ReadFile(s.Dir + "/deploy/compose/datasources.yaml")
	if err := errors.Join(err, yaml.Unmarshal(b, &grafana), engine.Equal(len(grafana.Datasources), 5)); err != nil {
		t.Fatal(err)
	}
	for _, d := range grafana.Datasources {
		address, _, _ := strings.Cut(strings.TrimPrefix(d.URL, "http://"), "/")
		if !listens[address] {
			t.Errorf("Grafana looks for %s at %s, where no service is", d.Name, d.URL)
		}
	}
}

func TestTierIsEnabledOnEveryNode(t *testing.T) {
	s := read(t)
	s.Shell = s.With("COMPOSE_FILE=compose.yaml:deploy/compose/tier.yaml",
		"BUCKET_ENDPOINT=http://127.0.0.1:9", "BUCKET_NAME=fleet", "BUCKET_ACCESS_KEY=key", "BUCKET_SECRET_KEY=secret")
	merged, _, _ := strings.Cut(s.compose(t, "config"), "\nx-")
	for _, setting := range []string{"SLUICE_STORE_LOCAL_RETENTION: 7d", "SLUICE_BUCKET_NAME: fleet", "SLUICE_NODE_ID"} {
		if n := strings.Count(merged, setting); n != 3 {
			t.Errorf("%d nodes have %s", n, setting)
		}
	}
}

func TestUpToTheFirstRows(t *testing.T) {
	s := start(t, "prometheus")
	s.hasRows(t, engine.Publish(t, brokers...).Stop(t, s.api))
	if _, err := s.asGrafana("delete from telemetry"); err == nil || !strings.Contains(err.Error(), "permission denied") {
		t.Errorf("Grafana's role deletes rows: %v", err)
	}
	s.prometheusFinds(t, `count(count by (zone) (sluice_postgres_up == 1)) == 3`)
	s.prometheusFinds(t, `count(zone:sluice_member_up:sum == 1) == 3`) // the rules are loaded
	s.Run(t, "podman", "healthcheck", "run", "sluice-n0-1")
	engine.Has(t, s.Run(t, "podman", "top", "sluice-n0-1", "huser"), "65532")
	engine.Has(t, s.compose(t, "exec", "-T", "n0", "/sluice", "version", "--json"), s.Run(t, "git", "rev-parse", "HEAD"))
}

func TestTheStackBeginsClosed(t *testing.T) {
	s := read(t)
	s.ownToken = true
	s.start(t, "", "prometheus")
	engine.Has(t, s.compose(t, "exec", "-T", "n0", "/sluice", "cluster", "security"), "the cluster is closed")
	engine.Has(t, s.compose(t, "logs", "init"), "sluice device register")
	answers(t, "http://127.0.0.1:8081/api/v1/devices", "a token is required")
	if stranger, err := bench.Dial(t.Context(), brokers[0], "stranger"); err == nil {
		stranger.Stop()
		t.Error("a device without credentials has connected")
	}
	s.compose(t, "exec", "-T", "n0", "/sluice", "simulate", "--duration", "2s")
	s.prometheusFinds(t, `count(up == 1) == 3`)
}

func TestDrillTheDocumentedStackIsClosed(t *testing.T) {
	s := read(t)
	home := engine.Shell{Dir: t.TempDir()}
	home.Run(t, s.Dir+"/deploy/compose/close.sh")
	s.Shell = s.With(strings.Fields(home.Run(t, "cat", ".env"))...)
	s.start(t, s.Run(t, "printenv", "ADMIN_TOKEN"), "prometheus")
	engine.Has(t, s.compose(t, "exec", "-T", "n0", "/sluice", "cluster", "security"), "the cluster is closed")
	s.compose(t, "exec", "-T", "n0", "/sluice", "simulate", "--duration", "2s")
	answers(t, "http://127.0.0.1:8081/api/v1/devices", "a token is required")
	s.prometheusFinds(t, `count(up == 1) == 3`)
}

func TestDrillStackLosesNothing(t *testing.T) {
	s := start(t, "prometheus", "loki", "logs")
	before, err := s.api.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	fleet := engine.Publish(t, brokers...)

	t.Log("logs arrive by Loki's push API")
	answers(t, "http://127.0.0.1:3100/pushed", `{"service":"n0"}`, `{"service":"n1"}`, `{"service":"n2"}`, `{"service":"timescaledb"}`, "node is serving")

	t.Log("zone b is killed, and comes back")
	s.compose(t, "kill", "n1")
	s.prometheusFinds(t, `up{zone="b"} == 0`)
	fleet.GoesOn(t)
	s.up(t)

	t.Log("the database is killed, and comes back")
	s.compose(t, "kill", "timescaledb")
	fleet.GoesOn(t)
	s.up(t)

	t.Log("a new container for each node in turn, at another address")
	for _, node := range []string{"n0", "n1", "n2"} {
		s.compose(t, "up", "--detach", "--no-build", "--no-deps", "--force-recreate", node)
		s.compose(t, "exec", "-T", node, "/sluice", "probe", "started", "--wait", "4m")
		fleet.GoesOn(t)
	}

	t.Log("down, and up again")
	s.compose(t, "down")
	s.up(t)
	fleet.GoesOn(t)
	s.hasRows(t, fleet.Stop(t, s.api))
	if after, err := s.api.Status(t.Context()); err != nil || after.ClusterID != before.ClusterID {
		t.Errorf("cluster %s has become %s: %v", before.ClusterID, after.ClusterID, err)
	}
	password := s.compose(t, "exec", "-T", "timescaledb", "cut", "-d:", "-f5", "/run/passwords/sluice")
	if len(password) != 32 || strings.Contains(s.compose(t, "logs")+s.Run(t, "podman", "inspect", "sluice-n0-1"), password) {
		t.Errorf("the database's password has %d characters, or can be seen", len(password))
	}
}

// The stand-in for the image of Go is Debian with this machine's Go, module cache and build cache.
func TestDrillDockerfileMakesTheFilesOfMakeImage(t *testing.T) {
	engine.Require(t)
	sh := engine.Top(t).Clone(t)
	sh.Run(t, "podman", "import", "-q", "--change", "ENV PATH=/usr/local/go/bin:/usr/bin", "--change", "ENV GOPROXY=off",
		sh.Run(t, "debian-root"), "docker.io/library/golang:1.27")
	build := []string{"podman", "build", "--pull=never", "--network=none", "--layers=false", "--ulimit=nofile=4096", "--ulimit=nproc=4096", "-f", "deploy/Dockerfile", "-t", "localhost/built:1"}
	for variable, inside := range map[string]string{"GOROOT": "/usr/local/go:ro", "GOMODCACHE": "/root/go/pkg/mod", "GOCACHE": "/root/.cache/go-build"} {
		build = append(build, "-v", sh.Run(t, "go", "env", variable)+":"+inside)
	}
	sh.Run(t, append(build, ".")...)
	sh.Run(t, "make", "image", "IMAGE=localhost/made:1")
	archive, _ := filepath.Glob(sh.Dir + "/bin/dist/*.tar")
	sh.Run(t, "podman", "load", "-q", "-i", archive[0])

	describe := func(image string) string {
		in := engine.Shell{Dir: sh.Run(t, "podman", "image", "mount", image)}
		return sh.Run(t, "podman", "inspect", "--format", "{{with .Config}}{{.User}} {{.Entrypoint}} {{.Cmd}} {{.Volumes}} {{.ExposedPorts}}{{end}}", image) + "\n" +
			in.Run(t, "sh", "-c", `find etc sluice tmp var -printf '%p %m %U:%G\n' -type f -exec sha256sum {} \; | sort`)
	}
	built, made := describe("localhost/built:1"), describe("localhost/made:1")
	if built != made {
		t.Errorf("the Dockerfile makes\n%s\nand make image\n%s", built, made)
	}
	engine.Has(t, made, "var/lib/sluice 750 65532:65532", "etc/ssl/certs/ca-certificates.crt")
}
