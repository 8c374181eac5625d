//go:build deploy

package kubernetes

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestArgoCDSyncsAndHeals with the application of deploy/argocd, from a repository on this machine.
func TestArgoCDSyncsAndHeals(t *testing.T) {
	r := newRelease(t)
	work := os.Getenv("SLUICE_KUBERNETES")
	repository := filepath.Join(work, "repository")
	must(t, os.CopyFS(filepath.Join(repository, "deploy/helm/sluice"), os.DirFS(chart)))
	for _, dir := range []string{"argocd", "prometheus", "grafana"} { // the chart has links to the last two
		must(t, os.CopyFS(filepath.Join(repository, "deploy", dir), os.DirFS("../../"+dir)))
	}
	git := func(args ...string) string {
		return run(t, "", append([]string{"git", "-C", repository, "-c", "user.name=drill", "-c", "user.email=drill@example.net"}, args...)...)
	}
	git("init", "--initial-branch", "main")
	small, err := os.ReadFile("testdata/small.yaml")
	must(t, err)
	commit := func(more string) string {
		must(t, os.WriteFile(filepath.Join(repository, "deploy/argocd/values.yaml"), append(small, more...), 0o644))
		git("add", ".")
		git("commit", "--message", "values")
		return git("rev-parse", "HEAD")
	}
	synced := func(t *testing.T, revision string) {
		says(t, revision+" Synced Healthy", "kubectl", "-n", "argocd", "get", "application/sluice", "-o", "jsonpath={.status.sync.revision} {.status.sync.status} {.status.health.status}")
	}
	revision := commit("")
	argoCD(t, work)
	application, err := os.ReadFile("../../argocd/application.yaml")
	must(t, err)
	application = regexp.MustCompile(`targetRevision: .*`).ReplaceAll(application, []byte("targetRevision: main"))
	run(t, strings.Replace(string(application), "https://github.com/sluice-iot/sluice.git", "file://"+repository, 1), "kubectl", "apply", "-f", "-")
	synced(t, revision)
	secret := r.key(t, "cluster-secret")
	r.whole(t, 3)

	l := publish(t)
	l.step(t, "heals", func(t *testing.T) {
		kubectl(t, "delete", "poddisruptionbudget/sluice", "service/sluice-nodes")
		kubectl(t, "patch", "configmap/sluice", "--patch", `{"data": {"sluice.yaml": "nonsense"}}`)
		says(t, "sluice-nodes", "kubectl", "get", "poddisruptionbudget/sluice", "service/sluice-nodes", "--ignore-not-found")
		says(t, "seeds", "kubectl", "get", "configmap/sluice", "-o", "yaml")
		kubectl(t, "scale", "statefulset/sluice", "--replicas", "2")
		says(t, "3", "kubectl", "get", "statefulset/sluice", "-o", "jsonpath={.spec.replicas}")
		synced(t, revision)
		r.whole(t, 3)
	})
	l.step(t, "applies and prunes settings by commits", func(t *testing.T) {
		dir := filepath.Join(repository, "deploy/helm/sluice/settings/cold chain")
		must(t, os.MkdirAll(dir, 0o755))
		for _, name := range []string{"warm", "thawing"} {
			must(t, os.WriteFile(filepath.Join(dir, "rules.yaml"), []byte("kind: rule\nname: "+name+"\nspec: {condition: frost < 0}\n"), 0o644))
			synced(t, commit("settings: {prune: [rule]}\n"))
			says(t, name, "kubectl", "exec", "sluice-0", "--", "/sluice", "settings", "list")
		}
		if rules, err := r.api(t).Rules(t.Context()); len(rules) != 1 {
			t.Errorf("rules after pruning: %v, %v", rules, err)
		}
	})
	const upgraded = "  store: {connections: 3}\n"
	l.step(t, "upgrades by a commit", func(t *testing.T) { r.rolls(t, func() { synced(t, commit(upgraded)) }) })
	l.step(t, "scales by commits", func(t *testing.T) {
		synced(t, commit(upgraded+"replicas: 4\n"))
		r.whole(t, 4)
		synced(t, commit(upgraded))
		r.whole(t, 3)
	})
	if r.key(t, "cluster-secret") != secret {
		t.Error("the secret has changed")
	}
	l.judge(t, r)
}

// argoCD runs the parts of Argo CD that sync, as processes beside the cluster.
func argoCD(t *testing.T, work string) {
	t.Helper()
	define(t, "argocd")
	kubectl(t, "apply", "-f", "testdata/argocd.yaml")
	home := filepath.Join(work, "argocd")
	must(t, os.MkdirAll(home, 0o700))
	start := func(name string, args ...string) {
		log, err := os.Create(filepath.Join(work, name+".log"))
		must(t, err)
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Stdout, cmd.Stderr, cmd.Dir = log, log, home
		cmd.Env = append(os.Environ(), "ARGOCD_BINARY_NAME="+name, "HOME="+home, "TMPDIR=/run", "ARGOCD_FAKE_IN_CLUSTER=true", "ARGOCD_GPG_ENABLED=false",
			"ARGOCD_TLS_DATA_PATH="+home, "ARGOCD_SSH_DATA_PATH="+home)
		must(t, cmd.Start())
		t.Cleanup(func() { _, _ = cmd.Wait(), log.Close() }) // it is killed
	}
	start("redis", "redis-server", "--bind", "127.0.0.1", "--save", "")
	start("argocd-repo-server", "argocd", "--disable-tls", "--redis", "127.0.0.1:6379", "--revision-cache-expiration", "5s")
	start("argocd-application-controller", "argocd", "--namespace", "argocd", "--repo-server", "127.0.0.1:8081", "--repo-server-plaintext", "--redis", "127.0.0.1:6379",
		"--app-resync", "10", "--app-resync-jitter", "0")
}
