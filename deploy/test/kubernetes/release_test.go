//go:build deploy

package kubernetes

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/deploy/test/engine"
)

const (
	chart     = "../../helm/sluice"
	namespace = "iot"
	// patience is for a machine that does much else.
	patience = 5 * time.Minute
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// try runs a program, and has what it has said on stderr in the error.
func try(stdin string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, stderr.Bytes())
	}
	return strings.TrimSpace(string(out)), err
}

func run(t *testing.T, stdin string, args ...string) string {
	t.Helper()
	out, err := try(stdin, args...)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return out
}

func kubectl(t *testing.T, args ...string) string {
	t.Helper()
	return run(t, "", append([]string{"kubectl"}, args...)...)
}

func get(t *testing.T, what, path string) string {
	t.Helper()
	return kubectl(t, "get", what, "-o", "jsonpath="+path)
}

func eventually(t *testing.T, f func() error) {
	t.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(time.Second) {
		err := f()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("after %v: %v", patience, err)
		}
	}
}

// says waits until the output of a command has a text.
func says(t *testing.T, want string, args ...string) {
	t.Helper()
	eventually(t, func() error {
		if out, err := try("", args...); !strings.Contains(out, want) {
			return fmt.Errorf("%s: no %q in %q (%v)", strings.Join(args, " "), want, out, fmt.Sprint(err))
		}
		return nil
	})
}

// define adds the custom resources that come with a tool.
func define(t *testing.T, tool string) {
	t.Helper()
	kubectl(t, "apply", "--server-side", "-f", filepath.Join(run(t, "", "../../tools.sh", tool), "..", "share"))
	eventually(t, func() error {
		_, err := try("", "kubectl", "wait", "--for=condition=Established", "crd", "--all")
		return err
	})
}

// release is the chart, installed as sluice in a namespace that admits only pods of the strictest standard.
type release struct {
	values []string // arguments of helm that stay
	secret string
	tls    *tls.Config // nil: HTTP
}

func newRelease(t *testing.T) *release {
	t.Helper()
	// These tests delete pods and cut links: never in a cluster that is somebody's.
	if work := os.Getenv("SLUICE_KUBERNETES"); work == "" || os.Getenv("KUBECONFIG") != work+"/kubeconfig" {
		t.Skip("this needs the cluster of cluster.sh: make test-kubernetes")
	}
	run(t, `{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "`+namespace+`", "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}`,
		"kubectl", "create", "--validate=false", "-f", "-")
	kubectl(t, "config", "set-context", "--current", "--namespace", namespace)
	t.Cleanup(func() {
		if t.Failed() {
			for _, command := range []string{"get pods,pvc,nodes -o wide", "get events --field-selector type=Warning", "exec sluice-0 -- /sluice status",
				"logs -l app.kubernetes.io/name=sluice --all-containers --prefix --tail 25 --ignore-errors --max-log-requests 20"} {
				out, err := try("", strings.Fields("kubectl --request-timeout 20s "+command)...)
				t.Logf("%s: %v\n%s", command, err, out)
			}
		}
	})
	return &release{secret: "sluice-secret"}
}

func (r *release) tryHelm(more ...string) (string, error) {
	args := []string{"helm", "upgrade", "--install", "sluice", chart, "--values", "testdata/small.yaml", "--wait", "--wait-for-jobs", "--timeout", patience.String()}
	return try("", append(append(args, r.values...), more...)...)
}

// helm installs or upgrades, and waits as a user's command does.
func (r *release) helm(t *testing.T, more ...string) string {
	t.Helper()
	out, err := r.tryHelm(more...)
	must(t, err)
	return out
}

func (r *release) key(t *testing.T, name string) string {
	t.Helper()
	b, err := base64.StdEncoding.DecodeString(get(t, "secret/"+r.secret, "{.data."+name+"}"))
	must(t, err)
	return string(b)
}

// client asks a host with the token that a key of the Secret has, or with none.
func (r *release) client(t *testing.T, host, key string) *client.Client {
	t.Helper()
	cfg := client.Config{URL: "http://" + host + ":8080", TLS: r.tls}
	if r.tls != nil {
		cfg.URL = "https://" + host + ":8080"
	}
	if key != "" {
		cfg.Token = r.key(t, key)
	}
	cl, err := client.New(cfg)
	must(t, err)
	t.Cleanup(cl.Close)
	return cl
}

// api asks the clients' Service.
func (r *release) api(t *testing.T) *client.Client {
	t.Helper()
	return r.client(t, get(t, "service/sluice", "{.spec.clusterIP}"), "viewer-token")
}

// status waits until the cluster says what f wants.
func (r *release) status(t *testing.T, f func(*v1.Status) error) (st v1.Status) {
	t.Helper()
	cl := r.api(t)
	eventually(t, func() (err error) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		defer cl.Close() // the next connection may go to another pod
		if st, err = cl.Status(ctx); err != nil {
			return err
		}
		return f(&st)
	})
	return st
}

// whole waits for so many nodes and no other, all with replicas, and for three voters of every shard in three zones.
func (r *release) whole(t *testing.T, nodes int) v1.Status {
	t.Helper()
	says(t, fmt.Sprintf("%d %d.", nodes, nodes), "kubectl", "get", "statefulset/sluice", "-o", "jsonpath={.status.replicas} {.status.readyReplicas}.")
	return r.status(t, func(st *v1.Status) error {
		holders := map[string]bool{}
		for _, s := range st.Shards {
			zones := map[string]bool{}
			for _, replica := range s.Replicas {
				if replica.Role != v1.RoleNonvoter {
					holders[string(replica.Node)], zones[string(replica.Zone)] = true, true
				}
			}
			if s.Leader == "" || len(s.Replicas) != 3 || !zones["zone-a"] || !zones["zone-b"] || !zones["zone-c"] {
				return fmt.Errorf("shard %+v", s)
			}
		}
		for _, n := range st.Nodes {
			if n.State != v1.NodeAlive || !holders[string(n.ID)] {
				return fmt.Errorf("%s is %s, and has replicas: %v", n.ID, n.State, holders[string(n.ID)])
			}
		}
		if len(st.Nodes) != nodes || len(st.Moves) > 0 || engine.HasAlarms(st.AlarmDetails) {
			return fmt.Errorf("%d nodes, want %d; %d moves; alarms %q", len(st.Nodes), nodes, len(st.Moves), st.Alarms)
		}
		return nil
	})
}

type pod struct {
	Metadata struct{ Name, UID string }
	Spec     struct{ NodeName string }
	Status   struct {
		PodIP             string
		ContainerStatuses []struct {
			RestartCount int
			Ready        bool
		}
	}
}

// pods are those of the nodes, by their number.
func pods(t *testing.T) []pod {
	t.Helper()
	var list struct{ Items []pod }
	must(t, json.Unmarshal([]byte(kubectl(t, "get", "pods", "-l", "app.kubernetes.io/component=node", "-o", "json")), &list))
	return list.Items
}

// in finds a pod in a zone.
func in(t *testing.T, zone string) pod {
	t.Helper()
	for _, p := range pods(t) {
		if strings.HasPrefix(p.Spec.NodeName, zone) {
			return p
		}
	}
	t.Fatalf("no pod in zone %s", zone)
	return pod{}
}
