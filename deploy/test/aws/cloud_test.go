//go:build deploy && linux

package aws

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	motoAddr     = "127.0.0.1:5000"
	operatorPort = "4566" // for Terraform and the operator's aws: everything is allowed
	instancePort = "4567" // for instances: what their roles allow
)

// cloud is moto, and what AWS would do about the calls that it has accepted.
type cloud struct {
	t    *testing.T
	dir  string
	edge string // our address in the VPC, in a subnet of the load balancer
	moto *httputil.ReverseProxy

	iam      *iam
	balancer *balancer
	database *database

	bucketPolicies sync.Map // by path

	mu        sync.Mutex
	instances map[string]*instance // by id, until they are terminated
	volumes   map[string]*os.File  // loop devices by id
	stops     []string             // nodes whose instances were stopped, in that order
	booted    int
}

func newCloud(t *testing.T, edge string) *cloud {
	if links, err := net.Interfaces(); err != nil || hasAddress(links) {
		t.Fatalf("this is no empty network namespace (%v): use make terraform-drill", err)
	}
	c := &cloud{t: t, dir: "/run/cloud", edge: edge, instances: map[string]*instance{}, volumes: map[string]*os.File{}}
	sh(t, `mount -t tmpfs -o mode=755 none /run; mkdir -p /run/cloud/cgroup; mount --bind "$(findmnt -fnt cgroup2 -o target)" /run/cloud/cgroup
		echo '127.0.0.1 localhost 123456789012.localhost' >/run/hosts; mount --bind /run/hosts /etc/hosts
		echo 'nameserver 127.0.0.1' >/run/resolv.conf; mount --bind /run/resolv.conf /etc/resolv.conf
		ip link set lo up; ip link add vpc type bridge; ip address add "$1/16" dev vpc; ip link set vpc up`, edge)
	for name, value := range map[string]string{
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_ACCESS_KEY_ID": "operator", "AWS_SECRET_ACCESS_KEY": "test",
		"AWS_ENDPOINT_URL": "http://localhost:" + operatorPort, "AWS_ENDPOINT_URL_S3": "http://127.0.0.1:" + operatorPort,
		"TF_VAR_s3_endpoint": "http://" + edge + ":" + instancePort, "TF_DATA_DIR": filepath.Join(t.TempDir(), "terraform"),
		"TF_CLI_ARGS_init": "-backend-config=use_path_style=true", "TF_CLI_ARGS": "-no-color",
	} {
		t.Setenv(name, value)
	}

	// Much of an apply is the provider's fixed waits.
	t.Setenv("TF_CLI_ARGS_apply", "-parallelism=40")

	moto := exec.Command("moto_server", "-H", "127.0.0.1", "-p", "5000")
	said, err := os.Create(filepath.Join(c.dir, "moto.log"))
	must(t, err)
	moto.Stderr = said
	must(t, moto.Start())
	t.Cleanup(func() { moto.Process.Kill(); moto.Wait() })
	eventually(t, "moto answers", func() error {
		res, err := http.Get("http://" + motoAddr + "/moto-api/")
		if err == nil {
			res.Body.Close()
		}
		return err
	})
	c.moto = httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: motoAddr})
	c.moto.ErrorLog = log.New(io.Discard, "", 0)
	c.iam, c.balancer = newIAM(c.moto), newBalancer(t, edge)
	serve(t, "127.0.0.1:"+operatorPort, c)
	serve(t, edge+":"+instancePort, c.iam)
	t.Cleanup(func() {
		for _, i := range c.running() {
			if t.Failed() {
				t.Logf("console of %s:\n%s", i.node, tail(i.console(), 15))
			}
			i.stop(true)
		}
	})
	return c
}

func hasAddress(links []net.Interface) bool {
	for _, l := range links {
		if addrs, _ := l.Addrs(); len(addrs) > 0 {
			return true
		}
	}
	return false
}

func serve(t *testing.T, addr string, h http.Handler) {
	l, err := net.Listen("tcp", addr)
	must(t, err)
	s := &http.Server{Handler: h}
	go s.Serve(l)
	t.Cleanup(func() { s.Close() })
}

// ServeHTTP passes a call on to moto, and carries it out before the caller hears that it is done.
func (c *cloud) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Query().Has("policy") {
		c.bucketPolicy(w, r)
		return
	}
	if r.Method == http.MethodPost && r.URL.Query().Has("delete") {
		c.keepVersions(r)
	}
	if r.Method == http.MethodPut && r.URL.RawQuery == "" && !strings.Contains(strings.Trim(r.URL.Path, "/"), "/") {
		c.createBucket(w, r)
		return
	}
	if !strings.HasPrefix(r.Header.Get("Content-Type"), "application/x-www-form-urlencoded") {
		c.moto.ServeHTTP(w, r)
		return
	}
	body, _ := io.ReadAll(r.Body)
	body = freeAddress(body)
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	answer := httptest.NewRecorder()
	c.moto.ServeHTTP(answer, r)
	if form, _ := url.ParseQuery(string(body)); answer.Code == http.StatusOK {
		q := call{form, answer.Body.String()}
		if form.Get("Action") == "RunInstances" {
			c.keepGroups(r, q)
		}
		if err := c.carryOut(q); err != nil {
			c.t.Errorf("%s: %v", form.Get("Action"), err)
		}
	} else if answer.Code >= 500 {
		said, _ := os.ReadFile(filepath.Join(c.dir, "moto.log"))
		c.t.Logf("moto fails at %s:\n%s", form.Get("Action"), tail(string(said), 5))
	}
	for name, values := range answer.Header() {
		w.Header()[name] = values
	}
	w.WriteHeader(answer.Code)
	w.Write(answer.Body.Bytes())
}

// call is one of AWS's query protocol.
type call struct {
	url.Values
	answer string
}

// field is the text of the first element of that name in the answer.
func (c call) field(name string) string {
	if m := regexp.MustCompile("<" + name + ">([^<]*)<").FindStringSubmatch(c.answer); m != nil {
		return m[1]
	}
	return ""
}

func (c *cloud) carryOut(q call) error {
	switch q.Get("Action") {
	case "RunInstances":
		return c.boot(q)
	case "StopInstances", "TerminateInstances":
		return c.stop(q.Get("InstanceId.1"), q.Get("Action") == "TerminateInstances")
	case "CreateVolume":
		return c.createVolume(q.field("volumeId"))
	case "AttachVolume":
		return c.attach(q.Get("VolumeId"), q.Get("InstanceId"))
	case "PutRolePolicy":
		if q.Get("PolicyName") == "replication" { // S3 uses it, and the emulator replicates nothing
			return nil
		}
		return c.iam.put(q.Get("RoleName"), q.Get("PolicyDocument"))
	case "AttachRolePolicy":
		return fmt.Errorf("%s is a managed policy, which the drill does not judge", q.Get("PolicyArn"))
	case "CreateDBInstance":
		return c.database.create(c, q)
	case "CreateLoadBalancer":
		return c.name(q.field("DNSName"))
	}
	return c.balancer.carryOut(q)
}

// name lets a host name that moto has made up stand for us.
func (c *cloud) name(host string) error {
	f, err := os.OpenFile("/etc/hosts", os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = fmt.Fprintln(f, c.edge, host)
	return err
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func shell(script string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command("bash", append([]string{"-euc", script, "-"}, args...)...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", script, err, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

func sh(t *testing.T, script string, args ...string) string {
	t.Helper()
	out, err := shell(script, args...)
	must(t, err)
	return out
}

func eventually(t *testing.T, what string, try func() error) {
	t.Helper()
	for end := time.Now().Add(5 * time.Minute); ; time.Sleep(time.Second) {
		err := try()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("waiting until %s: %v", what, err)
		}
	}
}

func tail(text string, n int) string {
	lines := strings.Split(text, "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}
