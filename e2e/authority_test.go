package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"

	"github.com/sluice-iot/sluice/internal/auth/nodecert"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// securedNode is a node of sluice cert init, which has a loopback address of its own and the usual ports.
type securedNode struct {
	host, dir, config string
}

func (m *securedNode) log() string {
	text, _ := os.ReadFile(m.dir + ".log") // none yet
	return string(text)
}

// run starts the node; kill ends it with SIGKILL, at the end of the test at the latest.
func (m *securedNode) run(t *testing.T, args ...string) (kill func()) {
	t.Helper()
	log, err := os.OpenFile(m.dir+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(binary, append([]string{"node", "--config", m.config}, args...)...)
	cmd.Env = append(os.Environ(), "SLUICE_NODE_DATA="+m.dir, "SLUICE_WAL_SEGMENT_MIB=4", "SLUICE_CLUSTER_CERTIFICATE_LIFE=1m")
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	kill = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it was killed
		_ = log.Close()
	})
	t.Cleanup(func() {
		kill()
		if text := m.log(); t.Failed() {
			t.Logf("%s:\n%s", m.host, text[max(0, len(text)-4000):])
		}
	})
	return kill
}

// TestNodesGetTheirCertificatesFromTheCluster: three start with what sluice cert init has made, unchanged, a fourth with
// a token, though it is killed the first time. Certificates last for a minute, and are renewed under load.
func TestNodesGetTheirCertificatesFromTheCluster(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("other systems have one loopback address")
	}
	t.Parallel()
	dir, network := t.TempDir(), fmt.Sprintf("127.%d.%d.", 64+rand.IntN(128), rand.IntN(256))
	kit := filepath.Join(dir, "kit")
	var nodes []*securedNode
	args := []string{"cert", "init", kit}
	for i, zone := range []string{"a", "b", "c"} {
		id := fmt.Sprintf("n%d", i)
		m := &securedNode{fmt.Sprint(network, i+1), filepath.Join(dir, id), filepath.Join(kit, id, "sluice.yaml")}
		nodes = append(nodes, m)
		args = append(args, "--node", id+"/"+zone+"="+m.host+",localhost")
	}
	if _, stderr, code := try(t, args...); code != 0 {
		t.Fatal(stderr)
	}
	for _, m := range nodes {
		m.run(t)
	}
	ca, first := filepath.Join(kit, "ca.pem"), nodes[0]
	ask := func(args ...string) (string, string) {
		stdout, stderr, _ := try(t, append(args, "--api", "https://"+first.host+":8080", "--api-ca", ca, "--token-file", filepath.Join(first.dir, "admin.token"))...)
		return stdout, stderr
	}
	testenv.Eventually(t, "the nodes make a cluster", func() bool {
		stdout, _ := ask("cluster", "init", "--shards", "3", "--nodes", "n0,n1,n2")
		return strings.Contains(stdout, "created")
	})
	token := ""
	testenv.Eventually(t, "the cluster has the authority of its first nodes", func() bool {
		token, _ = ask("cluster", "invite", "n3")
		return token != ""
	})

	fourth := &securedNode{network + "4", filepath.Join(dir, "n3"), filepath.Join(dir, "n3.yaml")}
	config := strings.NewReplacer("HOST", fourth.host, "DIR", fourth.dir).Replace(`
node: {id: n3, zone: a, data: "DIR"}
cluster: {listen: "HOST:7400", gossip: "HOST:7401"}
mqtt: {listen: "", tls: {listen: "HOST:8883"}}
http: {listen: "HOST:8080", tls: {enabled: true}, auth: {anonymous: none}}
`)
	write := func(name, text string) string {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	write("n3.yaml", config)
	if _, stderr, code := try(t, "node", "--config", fourth.config, "--join", strings.TrimSpace(token)); code != 1 || !strings.Contains(stderr, "arguments are visible to other users") {
		t.Errorf("a token as an argument: %s", stderr)
	}
	known, err := nodecert.ParseToken(token)
	if err != nil {
		t.Fatal(err)
	}
	known.Addresses = []string{withoutAnswer(t, known.Addresses[0])}
	kill := fourth.run(t, "--join", write("cut", known.String()))
	testenv.Eventually(t, "the token is used", func() bool {
		return strings.Contains(nodes[0].log()+nodes[1].log()+nodes[2].log(), "join request accepted")
	})
	kill()
	file := write("token", token)
	kill = fourth.run(t, "--join", file)
	testenv.Eventually(t, "the fourth node is part of the cluster", func() bool {
		stdout, _ := ask("nodes")
		return regexp.MustCompile(`n3 +a +alive`).MatchString(stdout)
	})
	thief := write("thief.yaml", strings.ReplaceAll(config, fourth.dir, fourth.dir+"-thief"))
	if _, stderr, code := try(t, "node", "--config", thief, "--join", file); code != 1 || !strings.Contains(stderr, "by another machine") || !strings.Contains(stderr, "sluice cluster invite n3") {
		t.Errorf("a token that was used: %s", stderr)
	}

	// No acknowledgement is lost while all get new certificates, one of them later: it cannot write at first.
	blocked := filepath.Join(fourth.dir, "credentials", "node.pem.tmp")
	if err := os.Mkdir(blocked, 0o700); err != nil {
		t.Fatal(err)
	}
	address := fourth.host + ":8883"
	shown := func() string {
		cmd := exec.CommandContext(t.Context(), "openssl", "s_client", "-connect", address, "-CAfile", ca, "-verify_return_error", "-verify_ip", fourth.host, "-showcerts")
		out, err := cmd.CombinedOutput()
		if err != nil {
			return ""
		}
		text := string(out)
		begin, end := strings.Index(text, "-----BEGIN"), strings.Index(text, "-----END")
		return text[max(begin, 0):max(end, 0)]
	}
	before := ""
	testenv.Eventually(t, "MQTT with a certificate of the authority", func() bool { before = shown(); return before != "" })
	testenv.Eventually(t, "the fleet may connect without credentials", func() bool {
		_, stderr := ask("device", "logins", "off")
		return stderr == ""
	})
	stop := steady(t, ca, first.host+":8883", nodes[1].host+":8883", nodes[2].host+":8883", address)
	testenv.Eventually(t, "every node tells that a certificate is not renewed, and what helps", func() bool {
		stdout, _ := ask("status")
		return regexp.MustCompile(`ALARM: node n3: cannot renew the certificate in .*write access`).MatchString(stdout)
	})
	if err := os.Remove(blocked); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the certificate is renewed while the node runs", func() bool { now := shown(); return now != "" && now != before })
	stop()
	testenv.Eventually(t, "there are no alarms about certificates", func() bool {
		stdout, _ := ask("status")
		return strings.Contains(stdout, "n3") && !strings.Contains(stdout, "certificate")
	})
	for _, m := range append(nodes, fourth) {
		if n := strings.Count(m.log(), "node certificate renewed"); n == 0 {
			t.Errorf("%s has the certificate of its first start", m.host)
		}
		if out, err := exec.CommandContext(t.Context(), "openssl", "verify", "-CAfile", ca, filepath.Join(m.dir, "credentials", "node.pem")).CombinedOutput(); err != nil {
			t.Errorf("openssl verify: %s", out)
		}
	}
	kill()
	fourth.run(t)
	testenv.Eventually(t, "the fourth node starts again without a token", func() bool { return shown() != "" })
}

// withoutAnswer passes connections on to a node, but for the answer of the node to what the caller has said after the
// TLS handshake.
func withoutAnswer(t *testing.T, node string) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	serve := func(caller net.Conn) {
		defer func() { _ = caller.Close() }()
		callee, err := net.Dial("tcp", node)
		if err != nil {
			return // the caller tries again
		}
		defer func() { _ = callee.Close() }()
		var greeted, asked atomic.Bool
		go func() {
			b := make([]byte, 64<<10)
			for {
				n, err := caller.Read(b)
				if greeted.Load() {
					asked.Store(true)
				}
				if _, failed := callee.Write(b[:n]); err != nil || failed != nil {
					return
				}
			}
		}()
		b := make([]byte, 64<<10)
		for {
			n, err := callee.Read(b)
			if err != nil {
				_, _ = io.Copy(io.Discard, caller) // until it is killed
				return
			}
			if !asked.Load() {
				greeted.Store(true)
				_, _ = caller.Write(b[:n]) // Read tells
			}
		}
	}
	go func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			go serve(nc)
		}
	}()
	return l.Addr().String()
}

// steady publishes over one connection to each address until it is stopped. Nothing may stay without its acknowledgement,
// and whoever connects meanwhile has to find a valid certificate.
func steady(t *testing.T, ca string, addresses ...string) (stop func()) {
	t.Helper()
	text, err := os.ReadFile(ca)
	if err != nil {
		t.Fatal(err)
	}
	conf := &tls.Config{RootCAs: x509.NewCertPool()}
	conf.RootCAs.AppendCertsFromPEM(text)
	var ending atomic.Bool
	var running sync.WaitGroup
	for i, address := range addresses {
		conn, err := tls.Dial("tcp", address, conf)
		if err != nil {
			t.Fatal(err)
		}
		id := fmt.Sprintf("steady-%d", i)
		client := paho.NewClient(paho.ClientConfig{ClientID: id, Conn: packets.NewThreadSafeConn(conn), PacketTimeout: patience})
		if _, err := client.Connect(t.Context(), &paho.Connect{ClientID: id, KeepAlive: 600, CleanStart: true}); err != nil {
			t.Fatalf("connect to %s: %v", address, err)
		}
		running.Go(func() {
			defer func() { _ = conn.Close() }()
			for n := 0; !ending.Load(); n++ {
				message := &paho.Publish{Topic: "devices/" + id + "/telemetry", QoS: 1, Payload: fmt.Appendf(nil, `{"sensors":{"n":%d}}`, n)}
				if _, err := client.Publish(context.WithoutCancel(t.Context()), message); err != nil {
					t.Errorf("message %d to %s: %v", n, address, err)
					return
				}
				if n%10 == 0 {
					another, err := tls.Dial("tcp", address, conf)
					if err != nil {
						t.Errorf("another connection to %s: %v", address, err)
						return
					}
					_ = another.Close()
				}
				time.Sleep(50 * time.Millisecond)
			}
		})
	}
	return func() {
		ending.Store(true)
		running.Wait()
	}
}
