package migration

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// machine is a node of `sluice cert init`. It has a loopback address of its own, and the usual ports.
type machine struct {
	*rig
	id, host string
	process  *exec.Cmd
}

func (m *machine) config() string { return "kit/" + m.id + "/sluice.yaml" }

// restart does what the service manager would.
func (m *machine) restart() {
	if m.process != nil {
		must(m.t, m.process.Process.Signal(syscall.SIGTERM))
		must(m.t, m.process.Wait())
	}
	m.process = m.spawn(m.id+".log", fmt.Sprintf("env SLUICE_NODE_DATA=%s SLUICE_WAL_SEGMENT_MIB=4 sluice node --config %s", m.file(m.id), m.config()))
}

func (r *rig) await(script string) {
	r.t.Helper()
	testenv.Eventually(r.t, script, func() error {
		if out, err := r.try(script); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	}, 2*time.Minute)
}

func (m *machine) awaitReady() {
	m.await("sluice probe ready --api https://" + m.host + ":8080")
}

// useClosedCluster creates a cluster as the manual does for production. Scripts and queries then go to it.
func (r *rig) useClosedCluster() (machines []*machine) {
	network := fmt.Sprintf("127.%d.%d.", 64+rand.IntN(128), rand.IntN(256))
	script := "sluice cert init kit"
	r.nodes = nil
	for i := range 3 {
		m := &machine{rig: r, id: fmt.Sprint("n", i), host: fmt.Sprint(network, i+1)}
		machines = append(machines, m)
		r.nodes = append(r.nodes, &devcluster.Node{NodeInfo: devcluster.NodeInfo{MQTT: m.host + ":1883", HTTP: m.host + ":8080"}})
		script += " --node " + m.id + "=" + m.host
	}
	r.run(script)
	for _, m := range machines {
		m.restart()
	}
	url := "https://" + r.nodes[0].HTTP
	r.access = []string{"SLUICE_API=" + url, "SLUICE_API_CA=" + r.file("kit/ca.pem")}
	r.await("sluice cluster init --shards 3 --nodes n0,n1,n2 --token-file n0/admin.token")
	r.await("sluice token create drill --role admin --token-file n0/admin.token >drill.token")
	token := strings.TrimSpace(r.read("drill.token"))
	r.access = append(r.access, "SLUICE_TOKEN="+token)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(r.read("kit/ca.pem")))
	var err error
	r.api, err = client.New(client.Config{URL: url, TLS: &tls.Config{RootCAs: roots}, Token: token})
	must(r.t, err)
	r.t.Cleanup(r.api.Close)
	for _, m := range machines {
		m.awaitReady()
	}
	return machines
}
