package servercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/buildinfo"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/control/upgrade"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// DevCmd is the command "sluice dev".
type DevCmd struct {
	Nodes    int           `default:"3" help:"Number of node processes."`
	Zones    []string      `default:"a,b,c" help:"Zones, assigned to the nodes round-robin."`
	Data     string        `default:"sluice-data" type:"path" help:"Data directory; an existing cluster in it is restarted."`
	MQTTPort int           `name:"mqtt-port" default:"1883" help:"MQTT port of the first node; further nodes use consecutive ports."`
	HTTPPort int           `name:"http-port" default:"8080" help:"HTTP port of the first node; further nodes use consecutive ports."`
	CoAPPort int           `name:"coap-port" placeholder:"PORT" help:"Serve CoAP on this UDP port, such as 5683, and DTLS on the next; further nodes use the following pairs."`
	Simulate int           `default:"0" help:"Number of simulated devices, each publishing once per second."`
	Database string        `default:"" help:"postgres:// URL of the database to store rows in; default: embedded Parquet files."`
	Shards   uint32        `default:"24" help:"Number of shards for a new cluster."`
	Secure   bool          `help:"Enable TLS on all ports using the cluster CA, and require credentials from devices and users. MQTT then uses port 8883."`
	Flush    time.Duration `default:"0" help:"Flush interval; 0 means 10s, or 1s with a database."`

	Edge       bool `help:"Accept edge agents: create a CA and open the shared port."`
	SharedPort int  `default:"8443" help:"Shared port of the first node with --edge; further nodes use consecutive ports."`
}

// devFlush is the flush interval of a local cluster with the embedded store: who
// looks at it wants to see files soon, and does not run it for weeks.
const devFlush = 10 * time.Second

// The usual ports of MQTT without and with TLS.
const (
	mqttPort  = 1883
	mqttsPort = 8883
)

// devReadyMax bounds the wait for leaders of all shards after a start.
const devReadyMax = 60 * time.Second

// Run executes the command.
func (c *DevCmd) Run(ctx context.Context) error {
	binary, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this executable: %w", err)
	}
	if c.Simulate < 0 {
		return fmt.Errorf("invalid --simulate %d: must not be negative", c.Simulate)
	}
	if !c.Secure && devcluster.Secured(c.Data) {
		fmt.Fprintln(output.Stdout, "the cluster in", c.Data, "uses --secure, which stays enabled")
		c.Secure = true
	}
	if c.Secure && c.Simulate > 0 {
		return errors.New("simulated devices have no certificates: omit --simulate, or use another directory (--data) without --secure")
	}
	if c.Secure && c.MQTTPort == mqttPort {
		c.MQTTPort = mqttsPort
	}
	logger := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	if c.Flush == 0 && c.Database == "" {
		c.Flush = devFlush
	}
	cl, err := devcluster.Start(ctx, logger, devcluster.Options{
		Binary: binary, Dir: c.Data, Nodes: c.Nodes, Zones: c.Zones, MQTTPort: c.MQTTPort, HTTPPort: c.HTTPPort, CoAPPort: c.CoAPPort,
		Shards: c.Shards, Database: c.Database, FlushInterval: c.Flush, Secure: c.Secure, Edge: c.Edge, SharedPort: c.SharedPort,
		Environ: c.allowedHosts(),
	})
	if err != nil {
		if ctx.Err() != nil {
			return nil // interrupted while starting: Start has stopped what ran
		}
		return err
	}
	err = c.attend(ctx, logger, cl)
	fmt.Fprintln(output.Stdout, "\nstopping: draining and shutting down all nodes")
	if stopErr := cl.Stop(context.WithoutCancel(ctx)); stopErr != nil {
		return errors.Join(err, stopErr)
	}
	fmt.Fprintln(output.Stdout, "stopped; data is kept in", c.Data)
	return err
}

// attend waits for readiness, then shows what happens until ctx ends.
func (c *DevCmd) attend(ctx context.Context, logger *slog.Logger, cl *devcluster.Cluster) error {
	ready, cancel := context.WithTimeout(ctx, devReadyMax)
	defer cancel()
	if err := cl.WaitReady(ready); err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	if c.Secure {
		if err := (secureFiles{filepath.Dir(cl.Nodes()[0].Data)}).close(ready, cl); err != nil {
			return err
		}
	}
	c.banner(output.Stdout, cl)
	tellUpgrade(ready, output.Stdout, &cl.Nodes()[0].NodeInfo)
	stopSim, err := c.simulate(ctx, logger, cl)
	if err != nil {
		return err
	}
	defer stopSim()
	line := newLiveLine(os.Stdout, cl)
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case n := <-cl.Exited():
			line.say("%s (pid %d, zone %s) has died and is not restarted automatically; restart it with:\n  %s", n.ID, n.PID, n.Zone, quoted(n.Cmd))
		case <-tick.C:
			line.show(ctx)
		}
	}
}

func (c *DevCmd) banner(w io.Writer, cl *devcluster.Cluster) {
	var b strings.Builder
	fmt.Fprintf(&b, "console  %s/\n", cl.Nodes()[0].URL())
	if c.Secure {
		fmt.Fprintf(&b, "         log in with the token in %s; the browser must trust the CA %s\n", secureFiles{filepath.Dir(cl.Nodes()[0].Data)}.token(), cl.Nodes()[0].CA)
	}
	fmt.Fprintf(&b, "\nsluice %s: %d nodes on this machine, data in %s\n\n", buildinfo.Version, len(cl.Nodes()), c.Data)
	for _, n := range cl.Nodes() {
		fmt.Fprintf(&b, "  %s  zone %s  %s://%s  %s", n.ID, n.Zone, map[bool]string{false: "mqtt", true: "mqtts"}[c.Secure], n.MQTT, n.URL())
		if n.CoAP != "" {
			b.WriteString("  coap://" + n.CoAP)
		}
		if n.CoAPS != "" {
			b.WriteString("  coaps://" + n.CoAPS)
		}
		b.WriteByte('\n')
	}
	if n := cl.Nodes()[0]; c.Edge {
		api := []string{"--api", n.URL()}
		if c.Secure {
			api = append(api, "--api-ca", n.CA, "--token-file", secureFiles{filepath.Dir(n.Data)}.token())
		}
		fmt.Fprintf(&b, "\nedge     %s gateway create plant1 --devices 'plant1-*' %s\n", quoted(n.Cmd[:1]), quoted(api))
	}
	if c.Secure {
		_, _ = io.WriteString(w, b.String())
		c.secureBanner(w, cl)
		return
	}
	first := cl.Nodes()[0]
	_, port, _ := strings.Cut(first.MQTT, ":")
	fmt.Fprintf(&b, `
publish  mosquitto_pub -p %s -q 1 -t devices/d1/telemetry -m '{"sensors":{"temperature":21.5}}'
read     curl -s 'http://%s/api/v1/devices/d1/readings'
status   %s status --api http://%s
stop     Ctrl-C

`, port, first.HTTP, quoted(first.Cmd[:1]), first.HTTP)
	// A terminal that is gone ends us by a signal, not here.
	_, _ = io.WriteString(w, b.String())
}

func quoted(args []string) string {
	out := make([]string, len(args))
	for i, a := range args {
		if strings.ContainsAny(a, " \t\n'\"`$\\{}[]()<>|&;?*!~#") {
			a = "'" + strings.ReplaceAll(a, "'", `'\''`) + "'"
		}
		out[i] = a
	}
	return strings.Join(out, " ")
}

// tellUpgrade says what waits in a local cluster that an earlier release has made.
func tellUpgrade(ctx context.Context, w io.Writer, n *devcluster.NodeInfo) {
	cl, err := n.Client()
	if err != nil {
		return // status says the same
	}
	defer cl.Close()
	if st, err := cl.Status(ctx); err == nil && st.Upgrade != nil {
		fmt.Fprintf(w, "note: %s\n\n", upgrade.Describe(&st))
	}
}

// allowedHosts protects an open cluster from DNS rebinding. No public DNS server answers for these names.
func (c *DevCmd) allowedHosts() []string {
	const variable = "SLUICE_HTTP_ALLOWED_HOSTS"
	if _, set := os.LookupEnv(variable); set || c.Secure {
		return nil
	}
	machine, _ := os.Hostname() // without it, the other names remain
	return []string{variable + "=" + strings.TrimSuffix("localhost,*.localhost,*.local,*.internal,"+machine, ",")}
}
