//go:build deploy && linux

package aws

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

func begin(t *testing.T, env string) *operator {
	if os.Getenv("DRILL_ENV") != env {
		t.Skip("make terraform-drill ENV=" + env)
	}
	return newOperator(t, env)
}

func TestStagingIsDeployedUpgradedScaledAndDestroyed(t *testing.T) {
	o := begin(t, "staging")
	o.set("backup", `{ every = "10s", keep = "1h" }`)
	o.drill(
		step{"drift", o.nothingDrifts}, step{"messages", o.devicesNeedCredentials},
		step{"rights", o.rightsAreTheLeast}, step{"secrets", o.secretsAreNowhere},
		step{"refusals", o.lossOfDataIsRefused}, step{"broken", o.brokenReleaseStopsOneNode},
		step{"release", o.releaseReachesAllNodes}, step{"scale", o.growsAndShrinks}, step{"destroy", o.destroy},
	)
}

func TestProductionStoresInPostgreSQLSurvivesLossesAndIsProtected(t *testing.T) {
	o := begin(t, "production")
	o.database = newDatabase(t, o.edge)
	o.set("database", `{ ca_url = "file:///rds-ca.pem" }`)
	o.set("backup", `{ every = "10s", keep = "1h", region = "eu-central-1" }`)
	o.drill(
		step{"drift", o.nothingDrifts}, step{"messages", o.devicesNeedCredentials},
		step{"rights", o.rightsAreTheLeast}, step{"secrets", o.secretsAreNowhere},
		step{"instance", o.lostInstanceIsTheSameNode}, step{"volume", o.lostVolumeIsRebuilt},
		step{"destroy", func() { o.protectionIsLifted(); o.destroy() }},
	)
}

type step struct {
	name string
	run  func()
}

// drill deploys, and takes the steps that DRILL_ONLY names, or all. One that fails does not stop the others.
func (o *operator) drill(steps ...step) {
	t, only := o.t, strings.Fields(strings.ReplaceAll(os.Getenv("DRILL_ONLY"), ",", " "))
	var names []string
	for _, s := range steps {
		names = append(names, s.name)
	}
	for _, name := range only {
		if !slices.Contains(names, name) {
			t.Fatalf("ONLY names %s; the steps of this environment are %s", name, strings.Join(names, ","))
		}
	}
	o.firstDeployment()
	for _, s := range steps {
		if len(only) > 0 && !slices.Contains(only, s.name) {
			continue
		}
		passed := t.Run(s.name, func(t *testing.T) {
			o.t = t
			o.takeStops()
			defer func() {
				if refused := o.iam.takeRefused(); len(refused) > 0 {
					t.Errorf("calls that lacked a right: %q", refused)
				}
				if t.Failed() {
					for _, i := range o.running() {
						t.Logf("console of %s:\n%s", i.node, tail(i.console(), 15))
					}
				}
			}()
			s.run()
		})
		t.Logf("step %s passed: %v", s.name, passed)
	}
}

func (o *operator) firstDeployment() {
	o.set("shards", "6")
	o.deploy("")
	o.connect()
	o.hasNodes(3)
	if st := o.status(); !st.ZoneSafe {
		o.t.Errorf("the cluster would not survive a zone: %+v", st.Nodes)
	}
	for _, i := range o.running() {
		eventually(o.t, i.node+" has booted", func() error { return contains(i.console(), "sluice-boot: ended with status 0") })
		o.succeeds(i.run(`set -a; . /etc/sluice/sluice.env; setpriv --reuid sluice --regid sluice --clear-groups sluice config validate /etc/sluice/sluice.yaml`))
	}
}

func (o *operator) nothingDrifts() { o.succeeds(o.script("plan")) }

// underLoad lets devices publish during a change. What was acknowledged must be stored once.
func (o *operator) underLoad(change func()) {
	name := filepath.Base(o.t.Name())
	finish := startFleet(o.t, o.api, name, o.outputs.Balancer.Value, o.tls)
	change()
	rows := finish()
	if o.database == nil {
		return
	}
	eventually(o.t, "PostgreSQL has the rows", func() error {
		n, err := o.database.count("select count(*) from telemetry where device_id like '" + name + "-%'")
		if err == nil && n != rows {
			err = fmt.Errorf("%d rows, want %d", n, rows)
		}
		return err
	})
	if n, err := o.database.count("select count(*) from pg_stat_activity where usename = 'master'"); n != 0 || err != nil {
		o.t.Errorf("%d sessions of the master user: %v", n, err)
	}
}

func (o *operator) devicesNeedCredentials() {
	o.underLoad(func() {
		stranger := device{id: "stranger", addr: o.outputs.Balancer.Value + ":8883", tls: o.tls}
		if _, err := stranger.connect(); err == nil || !strings.Contains(err.Error(), "failed to connect to server") {
			o.t.Errorf("a device without credentials gets %v, want a refusal by the broker", err)
		}
	})
}

func (o *operator) lossOfDataIsRefused() {
	func() {
		o.set("zones", `["eu-west-1b", "eu-west-1a", "eu-west-1c"]`)
		defer o.set("zones", `["eu-west-1a", "eu-west-1b", "eu-west-1c"]`)
		o.refused(`this would delete aws_ebs_volume.data["n0"]`)(o.make("deploy"))
	}()
	o.set("database", "{}")
	defer o.set("database", "null")
	o.refused("has its rows in the embedded store")(o.make("deploy"))
}

// brokenReleaseStopsOneNode, and none under plain Terraform. The release before mends it.
func (o *operator) brokenReleaseStopsOneNode() {
	o.underLoad(func() {
		func() {
			defer func(good string) { o.binary = good }(o.binary)
			o.release("broken", "/bin/false")
			o.succeeds(o.script("terraform", "apply", "-auto-approve"))
			o.stopped("")
			o.refused("no other node will be changed")(o.make("deploy", "WAIT=15"))
			o.stopped("n0")
		}()
		o.deploy("n0")
	})
}

func (o *operator) releaseReachesAllNodes() {
	o.release("next", o.binary)
	o.staySameNodes(func() { o.deploy("n0 n1 n2") })
	for _, i := range o.running() {
		if got, want := o.succeeds(i.run("sha256sum </proc/$(systemctl show -P MainPID sluice)/exe")), sh(o.t, `sha256sum <"$1"`, o.binary); got != want {
			o.t.Errorf("%s runs %s, want %s", i.node, got, want)
		}
	}
}

func (o *operator) staySameNodes(change func()) {
	same := o.identities()
	o.underLoad(change)
	if now := o.identities(); !slices.Equal(now, same) {
		o.t.Errorf("the nodes were %v and are %v", same, now)
	}
}

func (o *operator) growsAndShrinks() {
	o.staySameNodes(func() {
		o.set("nodes_per_zone", "2")
		o.deploy("")
		o.hasNodes(6)
		o.succeeds(o.script("sluice", "rebalance"))
		holders := map[string]bool{}
		for _, shard := range o.status().Shards {
			for _, r := range shard.Replicas {
				holders[string(r.Node)] = true
			}
		}
		if len(holders) != 6 {
			o.t.Errorf("only %v have replicas", holders)
		}
		o.set("nodes_per_zone", "1")
		o.succeeds(o.make("deploy"))
		o.hasNodes(3)
	})
}

func (o *operator) lostInstanceIsTheSameNode() {
	o.staySameNodes(func() {
		sh(o.t, `aws ec2 terminate-instances --instance-ids "$1"`, o.outputs.Nodes.Value["n1"].Instance)
		o.deploy("")
	})
}

// lostVolumeIsRebuilt takes that of the first node, which must not make a second cluster.
func (o *operator) lostVolumeIsRebuilt() {
	before, was, first := o.status(), o.identities(), o.outputs.Nodes.Value["n0"]
	o.underLoad(func() {
		sh(o.t, `aws ec2 terminate-instances --instance-ids "$1"; aws ec2 delete-volume --volume-id "$2"`, first.Instance, first.Volume)
		o.deploy("")
	})
	if now := o.status(); now.ClusterID != before.ClusterID || o.identities()[0] == was[0] {
		o.t.Errorf("cluster %s with %v has become %s with %v", before.ClusterID, was, now.ClusterID, o.identities())
	}
}

func (o *operator) protectionIsLifted() {
	o.refused("is protected")(o.make("destroy"))
	o.set("protect", "false")
	o.refused("still protected")(o.make("destroy"))
	o.deploy("")
}

func contains(text, words string) error {
	if !strings.Contains(text, words) {
		return errors.New(tail(text, 10))
	}
	return nil
}

func (o *operator) status() (st v1.Status) {
	eventually(o.t, "the cluster answers", func() (err error) { st, err = o.api.Status(o.t.Context()); return err })
	return st
}

func (o *operator) hasNodes(n int) {
	o.t.Helper()
	if nodes := o.status().Nodes; len(nodes) != n || len(o.running()) != n {
		o.t.Fatalf("want %d nodes, got %+v on %d instances", n, nodes, len(o.running()))
	}
}

// rightsAreTheLeast uses what is left of the product's needs. Then no call must have lacked a right, and no right a call.
func (o *operator) rightsAreTheLeast() {
	t, key := o.t, filepath.Join(o.t.TempDir(), "key")
	sh(t, top+`/bin/sluice firmware key new "$1"`, key)
	firmware := func(args ...string) { o.succeeds(o.script("sluice", append([]string{"firmware"}, args...)...)) }
	firmware("key", "add", key+".pub")
	firmware("upload", "lamp", "1.0.0", key+".pub", "--key", key+".key")
	for i := 0; i < 10 && slices.Contains(o.iam.unused(), "Firmware s3:GetObject"); i++ { // the node of the upload has a copy
		firmware("download", "lamp", "1.0.0", fmt.Sprint(key, i))
	}
	firmware("delete", "lamp", "1.0.0")
	eventually(t, "n0 has made two backups", func() error {
		_, err := shell(`[ "$(aws s3 ls --recursive "s3://$1" | grep -c /backups/)" -gt 1 ]`, o.outputs.Buckets.Value["backup"])
		return err
	})
	if _, err := o.running()[0].run(fmt.Sprintf(`set -a; . /etc/sluice/backup.env; export $(systemctl show -P Environment sluice) $(systemctl show -P ExecStart sluice-backup |
		sed -E 's/.*--endpoint ([^ ]*) --region ([^ ]*).*/SLUICE_BUCKET_ENDPOINT=\1 SLUICE_BUCKET_REGION=\2/')
		sluice backup list %[1]s --max-age 5m; sluice backup prune %[1]s --keep 1s; sluice backup verify %[1]s`, "s3://"+o.outputs.Buckets.Value["backup"]+"/cluster")); err != nil {
		t.Errorf("the backups of n0: %v", err)
	}
	refused, unused := o.iam.takeRefused(), o.iam.unused()
	if len(refused)+len(unused) > 0 {
		t.Errorf("calls that lacked a right: %q\nrights that no call needed: %q", refused, unused)
	}

	for _, command := range []string{
		"secretsmanager get-secret-value --secret-id " + o.outputs.Secrets.Value["backup"],
		"s3 ls s3://" + o.outputs.Buckets.Value["backup"],
		"s3api delete-object --key any --version-id any --bucket " + o.outputs.Buckets.Value["archive"],
		"s3 cp /etc/hosts s3://" + o.outputs.Buckets.Value["releases"] + "/any",
	} {
		o.running()[1].run("export $(systemctl show -P Environment sluice) AWS_DEFAULT_REGION=" + os.Getenv("AWS_DEFAULT_REGION") + "; aws " + command)
		if len(o.iam.takeRefused()) == 0 {
			t.Errorf("the role of n1 allows: aws %s", command)
		}
	}
}

func (o *operator) secretsAreNowhere() {
	places := map[string]string{"the state": o.state(), "what make deploy printed": o.printed.String()}
	for _, i := range o.running() {
		places["user data of "+i.node], places["console of "+i.node] = i.userData, i.console()
	}
	secrets := map[string]string{}
	if o.database != nil {
		secrets["master password"] = o.database.master
	}
	for name := range o.outputs.Secrets.Value {
		for key, value := range o.secret(name) {
			secrets[key] = value
		}
	}
	for key, value := range secrets {
		for place, text := range places {
			if strings.Contains(text, value) {
				o.t.Errorf("%s is in %s", key, place)
			}
		}
	}
}

func (o *operator) destroy() {
	o.succeeds(o.make("destroy"))
	left := sh(o.t, `jq -r '.resources[] | select(.mode == "managed").type' <<<"$1"
		aws ec2 describe-volumes --query 'Volumes[].VolumeId' --output text
		aws ec2 describe-vpcs --filters Name=is-default,Values=false --query 'Vpcs[].VpcId' --output text
		aws s3 ls | grep -v sluice-state || true`, o.state())
	if left != "" || len(o.running()) > 0 {
		o.t.Fatalf("%d instances are left, and: %s", len(o.running()), left)
	}
}
