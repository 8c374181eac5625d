//go:build deploy && linux

package aws

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
)

const top = "../../.."

// operator has an environment, and the commands of the manual.
type operator struct {
	*cloud
	t            *testing.T // of the step
	vars, binary string
	printed      strings.Builder // by all commands

	outputs struct {
		Balancer struct{ Value string }
		Secrets  struct{ Value map[string]string }
		Buckets  struct{ Value map[string]string }
		Nodes    struct {
			Value map[string]struct{ Instance, Volume string }
		}
	}
	tls *tls.Config
	api *client.Client
}

// newOperator has a copy of an environment of the repository.
func newOperator(t *testing.T, env string) *operator {
	text, err := os.ReadFile(filepath.Join(top, "deploy/terraform/environments", env+".tfvars"))
	must(t, err)
	vpc := netip.MustParsePrefix(regexp.MustCompile(`(?m)^cidr += "(.*)"`).FindStringSubmatch(string(text))[1])
	o := &operator{t: t, cloud: newCloud(t, vpc.Addr().Next().String()), vars: filepath.Join(t.TempDir(), env+".tfvars")}
	must(t, os.WriteFile(o.vars, text, 0o644))
	t.Setenv("AWS_DEFAULT_REGION", regexp.MustCompile(`(?m)^region += "(.*)"`).FindStringSubmatch(string(text))[1])
	o.release("first", top+"/bin/sluice")
	return o
}

// set changes a variable of the environment.
func (o *operator) set(name, value string) {
	text, err := os.ReadFile(o.vars)
	must(o.t, err)
	text = regexp.MustCompile(`(?m)^`+name+` += .*\n`).ReplaceAll(text, nil)
	must(o.t, os.WriteFile(o.vars, fmt.Appendf(text, "%s = %s\n", name, value), 0o644))
}

func (o *operator) run(name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Env = top, append(os.Environ(), "BINARY="+o.binary, "YES=1", "WAIT=240")
	start := time.Now()
	out, err := cmd.CombinedOutput()
	o.printed.Write(out)
	said := regexp.MustCompile(`(?m)^(deploy: [^/]|Apply complete|No changes).*\n`).FindAllString(string(out), -1)
	o.t.Logf("%s %s: %v\n%s", name, strings.Join(args, " "), time.Since(start).Round(time.Second), strings.Join(said, ""))
	return regexp.MustCompile(`(?m)^aws_.*\n`).ReplaceAllString(string(out), ""), err // without Terraform's progress
}

func (o *operator) make(target string, args ...string) (string, error) {
	return o.run("make", append([]string{"-o", "build", target, "ENV=" + o.vars}, args...)...)
}

func (o *operator) script(command string, args ...string) (string, error) {
	return o.run("deploy/terraform/deploy.sh", append([]string{command, o.vars}, args...)...)
}

// succeeds takes the result of a command.
func (o *operator) succeeds(out string, err error) string {
	o.t.Helper()
	if err != nil {
		o.t.Fatalf("%v\n%s", err, tail(out, 150))
	}
	return out
}

// refused gives what takes the result of a command that must fail with these words.
func (o *operator) refused(words string) func(string, error) {
	return func(out string, err error) {
		o.t.Helper()
		if err == nil || !strings.Contains(out, words) {
			o.t.Fatalf("want a refusal with %q, got %v\n%s", words, err, tail(out, 60))
		}
	}
}

// deploy wants these instances stopped, in this order, and no others.
func (o *operator) deploy(stops string, args ...string) {
	o.t.Helper()
	o.succeeds(o.make("deploy", args...))
	o.stopped(stops)
	must(o.t, json.Unmarshal([]byte(o.state()), &struct{ Outputs any }{&o.outputs}))
}

func (o *operator) stopped(want string) {
	o.t.Helper()
	if got := o.takeStops(); got != want {
		o.t.Errorf("the instances of %q were stopped, want %q", got, want)
	}
}

func (o *operator) state() string {
	return sh(o.t, `b=sluice-state-123456789012-$AWS_DEFAULT_REGION; aws s3 cp "s3://$b/sluice-$DRILL_ENV.tfstate" -`)
}

func (o *operator) secret(name string) (values map[string]string) {
	text := sh(o.t, `aws secretsmanager get-secret-value --secret-id "$1" --query SecretString --output text`, o.outputs.Secrets.Value[name])
	must(o.t, json.Unmarshal([]byte(text), &values))
	return values
}

// connect trusts the cluster's authority alone: TLS works only if the nodes end it.
func (o *operator) connect() {
	access := o.secret("access")
	o.tls = &tls.Config{RootCAs: x509.NewCertPool()}
	o.tls.RootCAs.AppendCertsFromPEM([]byte(access["ca"]))
	var err error
	o.api, err = client.New(client.Config{URL: "https://" + o.outputs.Balancer.Value, TLS: o.tls.Clone(), Token: access["SLUICE_HTTP_AUTH_ADMIN_TOKEN"]})
	must(o.t, err)
	o.t.Cleanup(o.api.Close)
}

// identities are what makes each node the same one: id and incarnation in its data directory.
func (o *operator) identities() (all []string) {
	for _, i := range o.running() {
		all = append(all, o.succeeds(i.run("jq -c '[.node, .incarnation]' /var/lib/sluice/data/node.json")))
	}
	return all
}

// release makes another binary of the same program.
func (o *operator) release(name, from string) {
	o.binary = filepath.Join(o.cloud.t.TempDir(), name)
	sh(o.t, `cp "$1" "$2"; echo "$2" >>"$2"`, from, o.binary)
}
