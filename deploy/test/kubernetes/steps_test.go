//go:build deploy

package kubernetes

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// everyDay is what both stores go through.
func (r *release) everyDay(t *testing.T, l *load) {
	l.step(t, "upgrade", func(t *testing.T) { r.rolls(t, func() { r.helm(t, "--set", "config.store.connections=3") }) })
	r.values = append(r.values, "--set", "config.store.connections=3")
	l.step(t, "scale out and in", r.scales)
	l.step(t, "drain", func(t *testing.T) { r.drains(t, l) })
	l.step(t, "zone loss", func(t *testing.T) { r.losesZone(t, l) })
	l.step(t, "new addresses", r.moves)
}

// rolls wants all pods replaced by what f does, and the cluster whole when it returns.
func (r *release) rolls(t *testing.T, f func()) {
	t.Helper()
	before := pods(t)
	f()
	for i, p := range pods(t) {
		if c := p.Status.ContainerStatuses; p.Metadata.UID == before[i].Metadata.UID || len(c) == 0 || !c[0].Ready || c[0].RestartCount > 0 {
			t.Errorf("%+v is not a new pod that is ready", p)
		}
	}
	r.whole(t, 3)
}

func (r *release) scales(t *testing.T) {
	before := pods(t)
	r.helm(t, "--set", "replicas=6")
	r.whole(t, 6)
	if _, err := r.tryHelm("--set", "replicas=2,zones.minimum=2"); err == nil || !strings.Contains(err.Error(), "2 nodes cannot hold three replicas") {
		t.Errorf("scaling in to 2: %v", err)
	}
	r.helm(t)
	r.whole(t, 3)
	// Without Helm, and onto the volume of a node that has left.
	kubectl(t, "scale", "statefulset/sluice", "--replicas", "4")
	r.whole(t, 4)
	kubectl(t, "scale", "statefulset/sluice", "--replicas", "3")
	r.whole(t, 3)
	for i, p := range pods(t) {
		if p.Metadata.UID != before[i].Metadata.UID || p.Status.ContainerStatuses[0].RestartCount != before[i].Status.ContainerStatuses[0].RestartCount {
			t.Errorf("scaling has restarted %s", p.Metadata.Name)
		}
	}
	// One too many: the pod refuses to leave, and is back with its data.
	kubectl(t, "scale", "statefulset/sluice", "--replicas", "2")
	says(t, "sluice-2 stays a member", "sh", "-c", `grep -h "stays a member" "$SLUICE_KUBERNETES"/*/kubelet.log`) // events have no text of hooks
	kubectl(t, "scale", "statefulset/sluice", "--replicas", "3")
	r.whole(t, 3)
}

func drain(machine, timeout string) (string, error) {
	return try("", "kubectl", "drain", machine, "--delete-emptydir-data", "--timeout", timeout)
}

func (r *release) drains(t *testing.T, l *load) {
	// Zone a has a second machine, where the pod goes with its volume.
	old := in(t, "a")
	_, err := drain(old.Spec.NodeName, patience.String())
	must(t, err)
	r.whole(t, 3)
	if now := in(t, "a"); now.Spec.NodeName == old.Spec.NodeName {
		t.Errorf("%s is still on %s", now.Metadata.Name, now.Spec.NodeName)
	}
	// Zone b has none. While its pod waits, another is neither evicted, nor does it stop when it is deleted.
	_, err = drain("b", patience.String())
	must(t, err)
	if _, err := drain("c", "10s"); err == nil || !strings.Contains(err.Error(), "disruption budget") {
		t.Errorf("the second drain: %v", err)
	}
	last := in(t, "c").Metadata.Name
	kubectl(t, "delete", "pod", last, "--wait=false")
	says(t, "would lose their quorum without "+last, "kubectl", "logs", last)
	l.goesOn(t)
	kubectl(t, "uncordon", old.Spec.NodeName, "b", "c")
	says(t, "[]", "kubectl", "get", "pod", last, "-o", "jsonpath=[{.metadata.deletionTimestamp}]")
	r.whole(t, 3)
}

func (r *release) losesZone(t *testing.T, l *load) {
	lost := in(t, "c")
	run(t, "", "ip", "link", "set", "vc", "down")
	l.goesOn(t)
	says(t, "Unknown", "kubectl", "get", "node/c", "-o", `jsonpath={.status.conditions[?(@.type=="Ready")].status}`)
	r.status(t, func(st *v1.Status) error {
		if !slices.ContainsFunc(st.Nodes, func(n v1.Node) bool { return string(n.ID) == lost.Metadata.Name && n.State == v1.NodeDead }) || len(st.Alarms) == 0 {
			return fmt.Errorf("nodes %+v, alarms %q", st.Nodes, st.Alarms)
		}
		return nil
	})
	// Seen from inside the zone, the node lives and has started, and is no place for clients.
	for path, want := range map[string]string{"/healthz": "200", "/startupz": "200", "/readyz?scope=node": "503"} {
		scheme := map[bool]string{true: "http", false: "https"}[r.tls == nil]
		says(t, want, "nsenter", "--net=/run/netns/c", "curl", "-sk", "-o", "/dev/null", "-w", "%{http_code}", scheme+"://"+lost.Status.PodIP+":8080"+path)
	}
	l.goesOn(t)
	run(t, "", "ip", "link", "set", "vc", "up")
	r.whole(t, 3)
	if now := in(t, "c"); now.Status.ContainerStatuses[0].RestartCount != lost.Status.ContainerStatuses[0].RestartCount {
		t.Errorf("%s was restarted for being cut off", now.Metadata.Name)
	}
}

// moves kills all nodes at once, and has their pods made anew.
func (r *release) moves(t *testing.T) {
	before := pods(t)
	var pids []int
	for _, p := range before {
		pids = append(pids, process(t, p))
	}
	kubectl(t, "delete", "pods", "-l", "app.kubernetes.io/component=node", "--force", "--grace-period", "0")
	for _, pid := range pids {
		_ = syscall.Kill(pid, syscall.SIGKILL) // the kubelet may have been faster
	}
	eventually(t, func() error {
		if now := pods(t); len(now) < 3 || slices.ContainsFunc(now, func(p pod) bool { return p.Status.PodIP == "" }) {
			return fmt.Errorf("pods %+v", now)
		}
		return nil
	})
	r.whole(t, 3)
	for _, p := range pods(t) {
		if slices.ContainsFunc(before, func(o pod) bool { return o.Status.PodIP == p.Status.PodIP }) {
			t.Errorf("%s has an address that was in use", p.Metadata.Name)
		}
	}
}

// process is the node of a pod. This process namespace has only what cluster.sh has started.
func process(t *testing.T, p pod) int {
	t.Helper()
	dirs, err := filepath.Glob("/proc/[0-9]*")
	must(t, err)
	for _, dir := range dirs {
		args, _ := os.ReadFile(dir + "/cmdline") // it may have ended
		env, _ := os.ReadFile(dir + "/environ")
		if strings.HasPrefix(string(args), "/sluice\x00node\x00") && strings.Contains(string(env), "POD_IP="+p.Status.PodIP+"\x00") {
			pid, err := strconv.Atoi(filepath.Base(dir))
			must(t, err)
			return pid
		}
	}
	t.Fatalf("%s has no process", p.Metadata.Name)
	return 0
}

// frozen stops a process: its pod is taken out of the Service first, and restarted later.
func (r *release) frozen(t *testing.T) {
	p := in(t, "b")
	count := p.Status.ContainerStatuses[0].RestartCount
	must(t, syscall.Kill(process(t, p), syscall.SIGSTOP))
	state := []string{"kubectl", "get", "pod", p.Metadata.Name, "-o", "jsonpath={.status.containerStatuses[0]['ready', 'restartCount']}"}
	says(t, fmt.Sprint("false ", count), state...)
	says(t, fmt.Sprint("true ", count+1), state...)
	r.whole(t, 3)
}

// zoneLocal asks the Service from each machine who answers.
func (r *release) zoneLocal(t *testing.T) {
	url := "http://" + get(t, "service/sluice", "{.spec.clusterIP}") + ":8080/healthz"
	for _, zone := range []string{"a", "b", "c"} {
		want := in(t, zone).Metadata.Name
		eventually(t, func() error {
			for range 10 {
				out, err := try("", "nsenter", "--net=/run/netns/"+zone, "curl", "-fsm5", url)
				var answer struct{ Node string }
				if err != nil || json.Unmarshal([]byte(out), &answer) != nil || answer.Node != want {
					return fmt.Errorf("in zone %s, %s answers (%v), want %s", zone, out, fmt.Sprint(err), want)
				}
			}
			return nil
		})
	}
}
