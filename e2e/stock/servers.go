package stock

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

const manualPage = "docs/getting-started/production.md"

// repository returns the working directory or its closest parent that has the manual.
func repository() (string, error) {
	dir, err := os.Getwd()
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, manualPage)); err == nil {
			return dir, nil
		}
	}
	return "", errors.Join(err, fmt.Errorf("find %s: the working directory is not in the repository", manualPage))
}

func readManual() (string, error) {
	root, err := repository()
	if err != nil {
		return "", err
	}
	text, err := os.ReadFile(filepath.Join(root, manualPage))
	return string(text), err
}

// install finds the programs, and installs them if they are missing.
func (c *Clients) install(ctx context.Context) error {
	root, err := repository()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(root, "deploy/tools.sh"), "stock")
	cmd.Stderr = os.Stderr
	dirs, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("deploy/tools.sh stock: %w", err)
	}
	_, c.sbin, _ = strings.Cut(strings.TrimSpace(string(dirs)), ":")
	return nil
}

// balancerConfig returns the manual's configuration of HAProxy. It replaces the addresses and the CA, and adds further nodes.
func balancerConfig(manual, listen, ca string, nodes []*devcluster.Node) (string, error) {
	_, text, _ := strings.Cut(manual, "```haproxy\n")
	text, _, _ = strings.Cut(text, "```")
	for i := strings.Count(text, " server n"); i < len(nodes); i++ {
		text += fmt.Sprintf("    server n%d 10.0.%[1]d.1:8883 port 8080\n", i)
	}
	if ca != "" {
		ca = fmt.Sprintf("check-ssl ca-file %q", ca)
	}
	replacements := map[string]string{
		"bind :8883":                            "bind " + listen,
		"check-ssl ca-file /etc/haproxy/ca.pem": ca,
	}
	for i, n := range nodes {
		_, port, err := net.SplitHostPort(n.HTTP)
		if err != nil {
			return "", err
		}
		replacements[fmt.Sprintf("10.0.%d.1:8883 port 8080", i)] = n.MQTT + " port " + port
	}
	// A server that kept its address would make HAProxy connect to another machine.
	if servers := strings.Count(text, " server n"); servers != len(nodes) {
		return "", fmt.Errorf("%s configures HAProxy for %d nodes, but the cluster has %d", manualPage, servers, len(nodes))
	}
	for old, replacement := range replacements {
		if strings.Count(text, old) != 1 {
			return "", fmt.Errorf("the configuration of HAProxy in %s must contain %q once", manualPage, old)
		}
		text = strings.Replace(text, old, replacement, 1)
	}
	return text, nil
}

func (c *Clients) startBalancer(listen string) error {
	manual, err := readManual()
	if err != nil {
		return err
	}
	text, err := balancerConfig(manual, listen, c.cfg.CA, c.cfg.Nodes)
	if err != nil {
		return err
	}
	if err := c.write("haproxy.cfg", text); err != nil {
		return err
	}
	// Without -n, HAProxy allocates memory for the limit of open files, which is a billion in some containers.
	_, err = c.spawn("haproxy", filepath.Join(c.sbin, "haproxy"), "-db", "-n", "400", "-f", "haproxy.cfg")
	return err
}

func (c *Clients) startMosquitto(port int) error {
	lines := []string{
		"user root", // keeps the current user, who can read the CA
		fmt.Sprintf("listener %d 127.0.0.1", port),
		"allow_anonymous true",
		"connection sluice",
		"address " + c.bridgeLink.Addr(),
		"remote_clientid " + bridgeID,
		"topic stock/# out 1",
	}
	if c.cfg.CA != "" {
		lines = append(lines, "bridge_cafile "+c.cfg.CA, "remote_username "+bridgeID, "remote_password "+c.passwords[bridgeID])
	}
	if err := c.write("mosquitto.conf", strings.Join(lines, "\n")+"\n"); err != nil {
		return err
	}
	var err error
	c.mosquitto, err = c.spawn("mosquitto", filepath.Join(c.sbin, "mosquitto"), "-c", "mosquitto.conf")
	return err
}
