package pod

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/telemetry"
)

// What is on the volume of a pod. The data has a directory of its own, since a new file system has lost+found.
const (
	dataDir  = "data"
	leftFile = "left" // the id of the cluster that the node was about to leave, without a replica
)

// askMax is how long a node that has left waits for its cluster to say so.
const askMax = 30 * time.Second

// Cluster is the API of Sluice, see package client.
type Cluster interface {
	Status(context.Context) (v1.Status, error)
	Leave(context.Context, ...telemetry.NodeID) error
	Evict(context.Context, telemetry.NodeID) error
}

// Start is what a pod knows before its node starts.
type Start struct {
	Name     string // of the pod, which is the node's id
	Volume   string
	From, To string // the configuration without node, and with it

	Zone    string // "" if the pod was not told
	Machine string // the Node of Kubernetes, whose label ZoneKey is the zone then
	ZoneKey string
	Default string // the zone on a machine without that label; "": none will do
}

// Prepare writes the configuration of the node, and empties the volume of one that has left the cluster.
func (p *Pod) Prepare(ctx context.Context, s Start, c Cluster) error {
	zone, err := p.zone(ctx, s)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(s.From)
	if err != nil {
		return fmt.Errorf("read configuration: %w", err)
	}
	text = fmt.Appendf(text, "\nnode: {id: %q, zone: %q, data: %q}\n", s.Name, zone, filepath.Join(s.Volume, dataDir))
	if err := os.WriteFile(s.To, text, 0o600); err != nil {
		return fmt.Errorf("write configuration: %w", err)
	}
	return p.forgetIfLeft(ctx, s, c)
}

func (p *Pod) zone(ctx context.Context, s Start) (string, error) {
	if s.Zone != "" {
		p.say("zone %s, from the pod's label", s.Zone)
		return s.Zone, nil
	}
	var machine struct {
		Metadata struct{ Labels map[string]string }
	}
	err := p.call(ctx, http.MethodGet, "/api/v1/nodes/"+s.Machine, nil, &machine)
	if code(err) == http.StatusForbidden {
		return "", fmt.Errorf("the pod has no label %s and no permission to read it from Node %s: set zones.readNodes, or have Kubernetes copy the label to pods (PodTopologyLabelsAdmission)", s.ZoneKey, s.Machine)
	}
	if err != nil {
		return "", fmt.Errorf("read the zone of Node %s: %w", s.Machine, err)
	}
	if zone := machine.Metadata.Labels[s.ZoneKey]; zone != "" {
		p.say("zone %s, from the label of Node %s", zone, s.Machine)
		return zone, nil
	}
	if s.Default == "" {
		return "", fmt.Errorf("the Node %s has no label %s: add it, set another label in zones.key, or set zones.minimum to 1", s.Machine, s.ZoneKey)
	}
	p.say("zone %s: Node %s has no label %s", s.Default, s.Machine, s.ZoneKey)
	return s.Default, nil
}

// forgetIfLeft lets a pod that comes back after scaling in begin as a new node: its old directory would be refused.
func (p *Pod) forgetIfLeft(ctx context.Context, s Start, c Cluster) error {
	mark := filepath.Join(s.Volume, leftFile)
	id, err := os.ReadFile(mark)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	var st v1.Status
	err = p.until(ctx, func() (err error) {
		if st, err = c.Status(ctx); err == nil && (st.ClusterID != string(id) || len(st.Shards) == 0) {
			err = fmt.Errorf("node %s cannot report the status of cluster %s", st.Node, id)
		}
		return err
	})
	if err != nil { // the others may need this node's vote to be a cluster again
		p.say("cannot determine whether this node has left the cluster, so it starts with its data. If it is rejected, delete the pod")
		return nil
	}
	if !slices.ContainsFunc(st.Nodes, func(n v1.Node) bool { return string(n.ID) == s.Name }) {
		p.say("this node has left the cluster: starting as a new node")
		if err := os.RemoveAll(filepath.Join(s.Volume, dataDir)); err != nil {
			return err
		}
	}
	return os.Remove(mark)
}
