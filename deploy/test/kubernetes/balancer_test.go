//go:build deploy

package kubernetes

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const (
	awsAnnotation = "service.beta.kubernetes.io/aws-load-balancer-"
	ipTargets     = "annotations: {" + awsAnnotation + "nlb-target-type: ip}"
)

func TestChartPreparesTheLoadBalancer(t *testing.T) {
	for _, c := range []struct{ values, want, unwanted string }{
		{"", `azure-load-balancer-tcp-idle-timeout: "30"`, "secondary_ips"},
		{"idleTimeoutSeconds: 60", `azure-load-balancer-tcp-idle-timeout: "4"`, "minReadySeconds: 300"},
		{"idleTimeoutSeconds: 6000", `azure-load-balancer-tcp-idle-timeout: "30"`, "secondary_ips"},
		{"idleTimeoutSeconds: 0", "attributes: load_balancing.cross_zone.enabled=true", "azure"},
		{"crossZone: false", "azure", "cross"},
		{"type: NodePort", "NodePort", "load-balancer"},
		{ipTargets, "cross_zone.enabled=true,secondary_ips.auto_assigned.per_subnet=5", "minReadySeconds: 10"},
		{ipTargets + ", readinessGate: assumed", "minReadySeconds: 10", "minReadySeconds: 300"},
		{ipTargets + ", readinessGate: none, balancerAddresses: 1", "minReadySeconds: 300", "secondary_ips"},
		{"loadBalancerClass: eks.amazonaws.com/nlb", "minReadySeconds: 300", "minReadySeconds: 10"},
		{"annotations: {" + awsAnnotation + "attributes: a=b}", "attributes: a=b,load_balancing.cross_zone.enabled=true", "secondary_ips"},
		{"annotations: {" + awsAnnotation + "attributes: load_balancing.cross_zone.enabled=false}", "cross_zone.enabled=false", "cross-zone"},
	} {
		out, err := render("devicesService: {enabled: true, " + c.values + "}")
		if err != nil || !strings.Contains(out, c.want) || strings.Contains(out, c.unwanted) {
			t.Errorf("%s: %v, want %q and not %q", c.values, err, c.want, c.unwanted)
		}
	}
}

func resourceList(kinds string) string {
	var resources []string
	for kind := range strings.FieldsSeq(kinds) {
		resources = append(resources, fmt.Sprintf(`{"name": "%ss", "kind": %q, "namespaced": %v}`, strings.ToLower(kind), kind, kind != "Namespace"))
	}
	return `{"kind": "APIResourceList", "resources": [` + strings.Join(resources, ",") + `]}`
}

// clusterWithNamespace serves an otherwise empty Kubernetes API, and returns the path of its kubeconfig.
func clusterWithNamespace(t *testing.T, labels string) string {
	responses := map[string]string{
		"/version":                   `{"major": "1", "minor": "34", "gitVersion": "v1.34.0"}`,
		"/api":                       `{"kind": "APIVersions", "versions": ["v1"]}`,
		"/api/v1":                    resourceList("Namespace Service Secret ConfigMap ServiceAccount"),
		"/api/v1/namespaces/default": `{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default", "labels": {` + labels + `}}}`,
	}
	var groups []string
	for group, kinds := range map[string]string{
		"apps": "StatefulSet", "batch": "Job", "policy": "PodDisruptionBudget", "networking.k8s.io": "NetworkPolicy",
		"rbac.authorization.k8s.io": "Role RoleBinding ClusterRole ClusterRoleBinding",
	} {
		groups = append(groups, fmt.Sprintf(`{"name": %q, "versions": [{"groupVersion": "%[1]s/v1", "version": "v1"}]}`, group))
		responses["/apis/"+group+"/v1"] = resourceList(kinds)
	}
	responses["/apis"] = `{"kind": "APIGroupList", "groups": [` + strings.Join(groups, ",") + `]}`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if responses[r.URL.Path] == "" {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, responses[r.URL.Path])
	}))
	t.Cleanup(server.Close)
	path := filepath.Join(t.TempDir(), "kubeconfig")
	const config = "{current-context: c, contexts: [{name: c, context: {cluster: c}}], clusters: [{name: c, cluster: {server: %q}}]}"
	must(t, os.WriteFile(path, fmt.Appendf(nil, "---\n"+config, server.URL), 0o600))
	return path
}

func TestChartChecksTheReadinessGateForIPTargets(t *testing.T) {
	renderFor := func(values, labels string) (string, error) {
		values = "image: {repository: localhost/sluice, tag: v1}\ndevicesService: {enabled: true, " + ipTargets + values + "}"
		kubeconfig := clusterWithNamespace(t, labels)
		return try(values, "helm", "template", "sluice", chart, "--values", "-",
			"--dry-run=server", "--disable-openapi-validation", "--kubeconfig", kubeconfig, "--namespace", "default")
	}
	if out, err := renderFor("", ""); err != nil || !strings.Contains(out, "minReadySeconds: 300") {
		t.Errorf("without the label: %v, want the long pause", err)
	}
	const remedy = "kubectl label namespace default elbv2.k8s.aws/pod-readiness-gate-inject=enabled"
	if _, err := renderFor(", readinessGate: required", ""); err == nil || !strings.Contains(err.Error(), remedy) {
		t.Errorf("required, without the label: %v, want %q", err, remedy)
	}
	if out, err := renderFor("", `"elbv2.k8s.aws/pod-readiness-gate-inject": "enabled"`); err != nil || !strings.Contains(out, "minReadySeconds: 10") {
		t.Errorf("with the label: %v, want the usual pause", err)
	}
}

func TestChartRequiresTheGateWhereThePauseIsUnsafe(t *testing.T) {
	for version, safe := range map[string]bool{"1.31.0": false, "1.33.4-eks-1": false, "1.34.0": true, "1.36.2-eks-1": true, "1.37.0": false} {
		for _, gate := range []string{"auto", "none", "assumed"} {
			values := "image: {repository: localhost/sluice, tag: v1}\ndevicesService: {enabled: true, " + ipTargets + ", readinessGate: " + gate + "}"
			_, err := try(values, "helm", "template", "sluice", chart, "--values", "-", "--kube-version", version)
			if (err == nil) != (safe || gate == "assumed") || err != nil && !strings.Contains(err.Error(), "pod-readiness-gate-inject=enabled") {
				t.Errorf("Kubernetes %s, readinessGate %s: %v", version, gate, err)
			}
		}
	}
}
