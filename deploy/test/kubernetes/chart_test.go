//go:build deploy

package kubernetes

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	version "github.com/sluice-iot/sluice/internal/lib/release"
	"github.com/sluice-iot/sluice/internal/node"
)

func render(values string) (string, error) {
	return try("image: {repository: localhost/sluice, tag: v1}\n"+values, "helm", "template", "sluice", chart, "--values", "-", "--kube-version", "1.34.0")
}

func TestChartPassesLint(t *testing.T) {
	run(t, "", "helm", "lint", "--strict", chart, "--values", "testdata/small.yaml")
}

func TestChartRefusesBadValuesByName(t *testing.T) {
	for values, want := range map[string]string{
		"replica: 3":             "'replica' not allowed",
		"replicas: three":        "/replicas",
		"replicas: 2":            "2 replicas cannot span 3 zones",
		"shards: 0":              "/shards",
		"volume: {size: 50}":     "/volume/size",
		"api: {anonymous: root}": "/api/anonymous",
		"database: {secret: 'postgres://u:p@db/sluice'}":   "/database/secret",
		"config: {store: {database: 'postgres://db'}}":     "reference that in database.secret",
		"prometheusRule: {enabled: true, without: [Typo]}": "unknown alert Typo",
		"config: {node: {zone: a}}":                        "config.node must not be set",
		"config: {http: {tls: {client_auth: required}}}":   "Kubernetes probes have no client certificate",
	} {
		if out, err := render(values); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q\n%.200s", values, err, want, out)
		}
	}
	if _, err := try("", "helm", "template", "sluice", chart, "--set", "image.repository="); err == nil || !strings.Contains(err.Error(), "image.repository is empty") {
		t.Errorf("without a repository: %v", err)
	}
}

func TestChartRendersWithTheCommandOfTheREADME(t *testing.T) {
	readme, err := os.ReadFile("../../../README.md")
	must(t, err)
	command := regexp.MustCompile("`helm install sluice deploy/helm/sluice([^`]*)`").FindSubmatch(readme)
	if command == nil {
		t.Fatal("the README has no helm install")
	}
	flags := strings.Fields(strings.ReplaceAll(string(command[1]), "deploy/helm/sluice", chart))
	if out := run(t, "", append([]string{"helm", "template", "sluice", chart}, flags...)...); !strings.Contains(out, "ghcr.io/sluice-iot/sluice:"+version.Version) {
		t.Errorf("the image is not that of this release:\n%s", out)
	}
}

func TestChartRaisesTheIdleTimeoutOfAnNLB(t *testing.T) {
	const key = "service.beta.kubernetes.io/aws-load-balancer-listener-attributes.TCP-"
	out, err := render(everything)
	for _, want := range []string{key + "1883: tcp.idle_timeout.seconds=1800", key + "8883: tcp.idle_timeout.seconds=1800", key + "443: tcp.idle_timeout.seconds=1800", "a: b"} {
		if err != nil || !strings.Contains(out, want) {
			t.Errorf("no annotation %s: %v", want, err)
		}
	}
	if out, err := render("devicesService: {enabled: true, annotations: {" + key + "1883: own}}"); err != nil || !strings.Contains(out, key+"1883: own") {
		t.Errorf("an annotation of the user is replaced: %v", err)
	}
}

func TestChartGivesCoAPItsOwnLoadBalancer(t *testing.T) {
	const aws = "service.beta.kubernetes.io/aws-load-balancer-"
	for _, c := range []struct{ values, want, unwanted string }{
		{"annotations: {}", "sessionAffinity: ClientIP", "healthcheck"},
		{"annotations: {" + aws + "type: nlb}", "externalTrafficPolicy: Local", "sessionAffinity"},
		{"annotations: {" + aws + "nlb-target-type: ip}", `healthcheck-port: "8080"`, "1883"},
		{"annotations: {" + aws + "proxy-protocol: '*'}", "stickiness.type=source_ip", "proxy-protocol"},
		{"annotations: {scheme: internal, ip: fixed}, coapAnnotations: {ip: ''}", "scheme: internal", " ip:"},
	} {
		out, err := render("config: {coap: {dtls_listen: '0.0.0.0:5684'}}\ndevicesService: {enabled: true, " + c.values + "}")
		must(t, err)
		var udp []string
		for doc := range strings.SplitSeq(out, "\n---\n") {
			if strings.Contains(doc, "type: LoadBalancer") && strings.Contains(doc, "protocol: UDP") {
				udp = append(udp, doc)
			}
		}
		if len(udp) != 1 || !strings.Contains(udp[0], c.want) || strings.Contains(udp[0], c.unwanted) {
			t.Errorf("%s: want one load balancer for UDP, with %q and without %q:\n%s", c.values, c.want, c.unwanted, udp)
		}
	}
}

// TestChartRendersTheSameTwice, as Argo CD needs it, and for any number of replicas the same pods.
func TestChartRendersTheSameTwice(t *testing.T) {
	first, err := render("")
	if second, _ := render(""); err != nil || first != second || strings.Contains(first, "kind: Secret") {
		t.Errorf("%v\n%s\nand then\n%s", err, first, second)
	}
	more, _ := render("replicas: 6")
	if a, b := object(t, first, "StatefulSet"), object(t, more, "StatefulSet"); strings.Replace(a, "replicas: 3", "replicas: 6", 1) != b {
		t.Errorf("scaling changes the pods:\n%s\n%s", a, b)
	}
}

// TestChartWritesWhatANodeReads: every key of the ConfigMap and every variable of the container.
func TestChartWritesWhatANodeReads(t *testing.T) {
	for _, values := range []string{"", everything} {
		for _, ip := range []string{"10.1.2.3", "fd00::3"} {
			out, err := render(values)
			if err != nil {
				t.Fatal(err)
			}
			var file struct{ Data map[string]string }
			var set struct {
				Spec struct {
					Template struct {
						Spec struct {
							Containers []struct {
								Env []struct{ Name, Value string }
							}
						}
					}
				}
			}
			must(t, yaml.Unmarshal([]byte(object(t, out, "ConfigMap")), &file))
			must(t, yaml.Unmarshal([]byte(object(t, out, "StatefulSet")), &set))
			var env []string
			for _, v := range set.Spec.Template.Spec.Containers[0].Env {
				if v.Value == "" { // of a Secret
					v.Value = "postgres://db/" + v.Name
				}
				env = append(env, v.Name+"="+strings.NewReplacer("$(POD_IP)", ip, "$(POD_NAME)", "sluice-0").Replace(v.Value))
			}
			dir := t.TempDir()
			path := filepath.Join(dir, "sluice.yaml")
			must(t, os.WriteFile(path, []byte(file.Data["sluice.yaml"]+"\nnode: {id: sluice-0, zone: a, data: "+dir+"}"), 0o600))
			cfg, err := node.LoadConfig(path, env, nil)
			if err != nil || values != "" && (cfg.Flush.RowsMax != 1000000 || cfg.ArchiveBucket().Name != "fleet" || cfg.MQTT.TLS.Cert != "/etc/sluice/devices-tls/tls.crt") {
				t.Errorf("%v\n%s", err, file.Data["sluice.yaml"])
			}
		}
	}
}

// everything turns on what is off by default.
const everything = `
tls: {secret: tls, devicesSecret: public, plainMQTT: true}
database: {secret: database}
devicesService: {enabled: true, loadBalancerClass: example.net/nlb, annotations: {a: b}}
networkPolicy: {mqttFrom: [{ipBlock: {cidr: 10.0.0.0/8}}]}
serviceMonitor: {enabled: true, labels: {release: prometheus}}
prometheusRule: {enabled: true, labels: {release: prometheus}}
dashboards: {enabled: true, annotations: {grafana_folder: Sluice}}
config: {flush: {rows_max: 1000000}, shared: {listen: "0.0.0.0:8443"}, mqtt: {websocket: {listen: "0.0.0.0:8083"}},
  store: {local_retention: 3d}, bucket: {endpoint: "https://s3.example.net", name: fleet}}
env: [{name: SLUICE_LOG_LEVEL, value: debug}]
extraVolumes: [{name: keys, secret: {secretName: keys}}]
extraVolumeMounts: [{name: keys, mountPath: /keys}]
volume: {storageClass: fast}
serviceAccountAnnotations: {a: b}
podAnnotations: {a: b}
podLabels: {a: b}
nodeSelector: {a: b}
tolerations: [{key: a, operator: Exists}]
affinity: {nodeAffinity: {}}
priorityClassName: high
`

// object is the first of a kind.
func object(t *testing.T, rendered, kind string) string {
	t.Helper()
	for doc := range strings.SplitSeq(rendered, "\n---\n") {
		if regexp.MustCompile(`(?m)^kind: ` + kind + `$`).MatchString(doc) {
			return doc
		}
	}
	t.Fatalf("no %s in\n%s", kind, rendered)
	return ""
}
