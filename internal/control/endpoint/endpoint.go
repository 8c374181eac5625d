package endpoint

import (
	"encoding/json"
	"fmt"
	"math"
	"net"
	"regexp"
	"strings"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/telemetry"
)

// Kind names the kind of setting and its only document.
const Kind = "endpoint"

// Endpoint is the setting. The zero value means that clients connect to the nodes directly.
type Endpoint struct {
	Host          string `json:"host,omitempty"`
	GatewayPort   int    `json:"gateway_port,omitempty"`   // leads to the shared port; 0 is the port of the nodes
	SpreadClients bool   `json:"spread_clients,omitempty"` // even out connections after a node has returned
}

// Parse accepts "" as the zero value.
func Parse(text string) (e Endpoint, _ error) {
	if text == "" {
		return e, nil
	}
	if err := json.Unmarshal([]byte(text), &e); err != nil {
		return Endpoint{}, fmt.Errorf("parse the endpoint setting: %w", err)
	}
	return e, e.Validate()
}

// Of returns the setting of a cluster.
func Of(st *meta.State) Endpoint {
	e, _ := Parse(st.Settings[Kind].Texts[Kind]) // validated before it was stored
	return e
}

var hostName = regexp.MustCompile(`^(?i)[a-z0-9][a-z0-9-]{0,62}(\.[a-z0-9][a-z0-9-]{0,62})*$`)

// Validate checks the syntax.
func (e Endpoint) Validate() error {
	ip := net.ParseIP(e.Host)
	switch {
	case e.GatewayPort < 0 || e.GatewayPort > math.MaxUint16:
		return fmt.Errorf("invalid gateway_port %d: use 1 to 65535", e.GatewayPort)
	case e.Host == "" && e.GatewayPort != 0:
		return fmt.Errorf("gateway_port %d requires a host", e.GatewayPort)
	case ip.IsUnspecified(), e.Host != "" && ip == nil && !hostName.MatchString(e.Host):
		return fmt.Errorf("invalid endpoint host %q: use a DNS name or IP address, without a scheme or port", e.Host)
	}
	return nil
}

// CheckNode refuses the ID or address of a node as the host, because all other nodes would get a certificate for it.
func (e Endpoint) CheckNode(id telemetry.NodeID, host string) error {
	local := host == "localhost" || host == "127.0.0.1" // in every certificate
	if e.Host != "" && (strings.EqualFold(e.Host, string(id)) || strings.EqualFold(e.Host, host) && !local) {
		return fmt.Errorf("the endpoint host %s belongs to node %s: use a load balancer, or a DNS name for all nodes", e.Host, id)
	}
	return nil
}

// SettingsKind describes the document, which is read on demand.
func SettingsKind() settings.Kind {
	return settings.Kind{Name: Kind, Max: 1, BytesMax: 512, Check: func(texts map[string]string, name string) error {
		_, err := Parse(texts[name])
		return err
	}}
}
