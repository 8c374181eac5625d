package connect

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/tcp"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

// APIFlags is the node that a client command asks.
type APIFlags struct {
	API string `name:"api" default:"http://127.0.0.1:8080" env:"SLUICE_API" placeholder:"URL" help:"HTTP address of any node (${default}). With a comma-separated list, the first node that responds is used."`

	CA   string `name:"api-ca" env:"SLUICE_API_CA" placeholder:"FILE" help:"CA certificates (PEM) for https://, if the system does not trust the node's certificate."`
	Cert string `name:"api-cert" env:"SLUICE_API_CERT" placeholder:"FILE" help:"Client certificate (PEM) for mTLS; requires --api-key."`
	Key  string `name:"api-key" env:"SLUICE_API_KEY" placeholder:"FILE" help:"Private key (PEM) of the client certificate."`

	TokenFile string `name:"token-file" env:"SLUICE_TOKEN_FILE" placeholder:"FILE" help:"File containing the API token; default: SLUICE_TOKEN, then sluice/token in your configuration directory."`

	reportedBy string // the addresses of the cluster that has reported API, or ""
	withheld   string // the remedy if API does not get the saved token, or ""
}

// With runs f with a client and turns its errors into something that helps.
func (a *APIFlags) With(f func(*client.Client) error) error {
	conf, err := tlsfiles.Client(a.CA, a.Cert, a.Key)
	if err != nil {
		return err
	}
	a.API = reachable(a.API)
	token, err := a.Token()
	if err != nil {
		return err
	}
	cl, err := client.New(client.Config{URL: a.API, TLS: conf, Token: token})
	if err != nil {
		return err
	}
	defer cl.Close()
	warn := func(text string) { fmt.Fprintln(output.Stderr, "sluice: warning:", text) }
	return a.explain(f(cl.WithWarnings(warn)))
}

// Clients returns a client for each address.
func (a APIFlags) Clients() (nodes []*client.Client, err error) {
	for address := range strings.SplitSeq(a.API, ",") {
		a.API = address
		err := a.With(func(cl *client.Client) error {
			nodes = append(nodes, cl) // Close only drops idle connections
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return nodes, nil
}

// ConnectMax is how long one of several nodes may take to accept a connection.
const ConnectMax = 2 * time.Second

// reachable is the first of several addresses, with commas between them, that accepts a
// connection, or else the last.
func reachable(list string) string {
	all := strings.Split(list, ",")
	for i, one := range all {
		one = strings.TrimSpace(one)
		if i == len(all)-1 {
			return one
		}
		u, err := url.Parse(one)
		if err != nil || u.Host == "" {
			return one // it is refused with its reason
		}
		host := u.Host
		if u.Port() == "" {
			host = net.JoinHostPort(u.Hostname(), u.Scheme)
		}
		if conn, err := tcp.Dial(context.Background(), &net.Dialer{Timeout: ConnectMax}, host); err == nil {
			conn.Close()
			return one
		}
	}
	return list
}

// explain adds the remedy where a node does not answer at all.
func (a *APIFlags) explain(err error) error {
	var problem *client.Error
	var network *net.OpError
	var address *url.Error
	var unknown x509.UnknownAuthorityError
	api := a.API
	if u, err := url.Parse(api); err == nil {
		api = u.Redacted() // it may have a password
	}
	switch {
	case errors.As(err, &problem) && problem.Status == http.StatusUnauthorized && a.withheld != "":
		return fmt.Errorf("%w; %s", err, a.withheld)
	case errors.As(err, &problem) && problem.Status == http.StatusUnauthorized:
		return fmt.Errorf("%w; the token is read from --token-file, SLUICE_TOKEN or %s. The initial token is admin.token in a node's data directory", err, ownTokenFile())
	case err == nil || errors.As(err, &problem) || errors.Is(err, context.Canceled):
		return err
	case errors.As(err, &unknown):
		return fmt.Errorf("the certificate of %s is signed by an unknown CA: pass the CA certificate with --api-ca (credentials/ca.pem in a node's data directory)", api)
	case errors.As(err, &network) && network.Op == "remote error": // an alert of TLS
		return fmt.Errorf("%s closed the connection (%w): pass a client certificate with --api-cert and --api-key", api, network.Err)
	case errors.As(err, &network):
		return fmt.Errorf("no node reachable at %s (%w): start one with sluice dev, or set another address with --api", api, network.Err)
	case errors.As(err, &address):
		return fmt.Errorf("%w: is %s the HTTP address of a node? Use https:// if the node has TLS enabled", err, api)
	}
	return err
}

// brokersOf are the MQTT addresses of the nodes that can be expected to answer.
func brokersOf(st *v1.Status) ([]string, error) {
	var out []string
	for _, n := range st.Nodes {
		if n.MQTT != "" && (n.State == v1.NodeAlive || n.State == v1.NodeSuspect) {
			out = append(out, n.MQTT)
		}
	}
	if len(out) == 0 {
		return nil, errors.New("the cluster reports no live node: see sluice status, or specify addresses with --broker")
	}
	return out, nil
}
