package health

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/control/endpoint"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestCertificateWithoutThePublicNameIsNamed(t *testing.T) {
	for _, test := range []struct{ host, names, want string }{
		{"", "n0 lb.example|n1 lb.example|n2", "node/n2"},
		{"", "n0 10.0.0.1 10.0.0.1 localhost|n1 localhost|n2", ""},
		{"", "lb.example|lb.example|", ""}, // n2 runs an earlier release
		{"lb.example.net", "*.example.net|n1|LB.example.net", "node/n1"},
		{"10.0.0.9", "n0|10.0.0.9|10.0.0.9", "node/n0"},
	} {
		texts := map[string]string{endpoint.Kind: fmt.Sprintf(`{"host":%q}`, test.host)}
		c := Cluster{State: &meta.State{Settings: map[string]meta.Documents{endpoint.Kind: {Texts: texts}}}}
		for i, names := range strings.Split(test.names, "|") {
			c.Nodes = append(c.Nodes, Node{ID: telemetry.NodeID(fmt.Sprint("n", i)), CertificateNames: strings.Fields(names)})
		}
		var f Findings
		certificateNames(&c, &f)
		got := ""
		for _, a := range f.AlarmDetails {
			got += a.Subject
		}
		if got != test.want {
			t.Errorf("%+v: got %q", test, f.Alarms)
		}
	}
}
