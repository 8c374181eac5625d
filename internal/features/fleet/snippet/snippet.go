package snippet

import (
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

const (
	caFile  = "sluice-ca.pem"
	payload = `{"sensors":{"temperature":21.5}}`
	// secret stops an example whose variable is not set, which would otherwise be refused for an unclear reason.
	secret = "${" + v1.SecretVariable + ":?}"
)

// Connection returns the examples for a device with a token, or else with a password.
func Connection(at v1.Listeners, device string, token bool) v1.DeviceConnection {
	c := v1.DeviceConnection{Listeners: at, Device: device, Topic: "devices/" + device + "/telemetry", Examples: []v1.Snippet{}}
	c.Setup = saveCA(at.MQTT, at.HTTP)
	if at.MQTT != nil {
		c.Examples = append(c.Examples, v1.Snippet{Client: "mosquitto", Title: "mosquitto_pub", Text: mosquitto(&c)})
	}
	if at.HTTP != nil && (token || !strings.Contains(device, ":")) { // a colon ends the user name of basic authentication
		c.Examples = append(c.Examples, v1.Snippet{Client: "curl", Title: "curl", Text: curl(&c, token)})
	}
	if at.MQTT != nil {
		c.Examples = append(c.Examples, v1.Snippet{Client: "python", Title: "Paho for Python", Text: python(&c)})
	}
	return c
}

func saveCA(listeners ...*v1.Listener) string {
	certificates := ""
	for _, l := range listeners {
		if l != nil && !strings.Contains(certificates, l.CA) {
			certificates += l.CA
		}
	}
	if certificates == "" {
		return ""
	}
	return "cat > " + caFile + " <<'EOF'\n" + strings.TrimSpace(certificates) + "\nEOF"
}

func mosquitto(c *v1.DeviceConnection) string {
	trust := ""
	switch {
	case c.MQTT.CA != "":
		trust = " --cafile " + caFile
	case c.MQTT.TLS:
		trust = " --tls-use-os-certs"
	}
	return fmt.Sprintf(`mosquitto_pub -h %s -p %d%s -V 5 -q 1 \
  -i %[4]s -u %[4]s -P "%s" \
  -t %s -m %s`, quote(c.MQTT.Host), c.MQTT.Port, trust, quote(c.Device), secret, quote(c.Topic), quote(payload))
}

func curl(c *v1.DeviceConnection, token bool) string {
	scheme := "http"
	if c.HTTP.TLS {
		scheme = "https"
	}
	address := scheme + "://" + net.JoinHostPort(c.HTTP.Host, strconv.Itoa(c.HTTP.Port)) + "/topics/" + url.PathEscape(c.Topic) + "?qos=1"
	trust := ""
	if c.HTTP.CA != "" {
		trust = " --cacert " + caFile
	}
	login := `-H "Authorization: Bearer ` + secret + `"`
	if !token {
		login = "-u " + quote(c.Device) + `:"` + secret + `"`
	}
	return fmt.Sprintf(`curl -sS --fail-with-body%s %s \
  -d %s \
  %s`, trust, login, quote(payload), quote(address))
}

// python uses the helper publish.single, which is the same in Paho 1 and 2.
func python(c *v1.DeviceConnection) string {
	trust := ""
	switch {
	case c.MQTT.CA != "":
		trust = fmt.Sprintf("\n    tls={\"ca_certs\": %q},", caFile)
	case c.MQTT.TLS:
		trust = "\n    tls={\"ca_certs\": None},"
	}
	return fmt.Sprintf(`python3 - <<'EOF'
import json, os
from paho.mqtt import publish  # pip install paho-mqtt

publish.single(
    %q,
    json.dumps({"sensors": {"temperature": 21.5}}),
    qos=1,
    hostname=%q,
    port=%d,
    client_id=%[4]q,
    auth={"username": %[4]q, "password": os.environ[%q]},%s
)
EOF`, c.Topic, c.MQTT.Host, c.MQTT.Port, c.Device, v1.SecretVariable, trust)
}

// quote makes one word for the shell.
func quote(s string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._/-"
	if s != "" && strings.Trim(s, plain) == "" {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
