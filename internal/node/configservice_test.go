package node

import (
	"slices"
	"strings"
	"testing"
)

// serviceOf are the variables that Kubernetes makes of a Service with a port named mqtt.
func serviceOf(name, host, port string) []string {
	s := strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
	p, addr := s+"_PORT_"+port+"_TCP", host
	if strings.Contains(host, ":") {
		addr = "[" + host + "]"
	}
	url := "=tcp://" + addr + ":" + port
	return []string{
		s + "_SERVICE_HOST=" + host, s + "_SERVICE_PORT=" + port, s + "_SERVICE_PORT_MQTT=" + port, s + "_PORT" + url,
		p + url, p + "_PROTO=tcp", p + "_PORT=" + port, p + "_ADDR=" + host,
	}
}

func TestServicesOfKubernetesAreNoSettings(t *testing.T) {
	env := append([]string{"SLUICE_MQTT_LISTEN=127.0.0.1:7"}, minimalEnv...)
	for _, service := range []string{"sluice", "sluice-mqtt", "sluice-http", "sluice-mqtt-listen", "sluice-node-id", "sluice-api"} {
		env = append(env, serviceOf(service, "10.96.0.10", "1883")...)
	}
	env = append(env, serviceOf("sluice-headless6", "fd00::1", "8080")...)
	cfg, err := LoadConfig(temp(t, "n.yaml", ""), env, nil)
	if err != nil || cfg.MQTT.Listen != "127.0.0.1:7" || cfg.Node.ID != "n9" {
		t.Errorf("%+v, %v", cfg, err)
	}
}

// TestKeyWithTheNameOfAServicesVariable: a pod's own variable takes the place of Kubernetes',
// and looks like a setting.
func TestKeyWithTheNameOfAServicesVariable(t *testing.T) {
	env := serviceOf("sluice-x", "10.96.0.10", "1883")
	if left, _ := withoutServices(env); len(left) != 0 {
		t.Errorf("%v is left", left)
	}
	i := slices.Index(env, "SLUICE_X_PORT=tcp://10.96.0.10:1883")
	env[i] = "SLUICE_X_PORT=7000"
	if left, _ := withoutServices(env); !slices.Equal(left, env[i:i+1]) {
		t.Errorf("%v is left, want SLUICE_X_PORT", left)
	}
}

func TestTyposInVariablesAreNamed(t *testing.T) {
	for typo, want := range map[string]string{"SLUICE_MQTT_LISTENN=1": "SLUICE_MQTT_LISTEN", "SLUICE_HTTP_PORT=8080": "", "SLUICE_CLUSTER_SEED=a:1": "SLUICE_CLUSTER_SEEDS",
		"SLUICE_PORT=1883": "", "SLUICE_SERVICE_HOST=db.example.net": "", "SLUICE_MQTT_SERVICE_PORTS=1": ""} {
		name, _, _ := strings.Cut(typo, "=")
		for _, services := range [][]string{nil, serviceOf("sluice-y", "10.96.0.10", "1883")} {
			_, err := LoadConfig(temp(t, "n.yaml", ""), slices.Concat(minimalEnv, services, []string{typo}), nil)
			if err == nil || !strings.Contains(err.Error(), name+" matches no configuration key: the closest is "+want) {
				t.Errorf("%s: %v", typo, err)
			}
		}
	}
}
