package servercmd

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/pod"
)

// KubernetesCmd is the command "sluice kubernetes".
type KubernetesCmd struct {
	Secret  kubernetesSecretCmd  `cmd:"" help:"Create the nodes' Secret if it does not exist."`
	Prepare kubernetesPrepareCmd `cmd:"" role:"viewer" help:"Before a node starts: detect its zone, write its configuration, and wipe the volume of a removed node."`
	Stop    kubernetesStopCmd    `cmd:"" role:"admin" help:"Before a node stops: wait until it is safe to stop, or leave the cluster if the StatefulSet was scaled down."`
}

type kubernetesSecretCmd struct {
	Name        string `arg:"" help:"Name of the Secret."`
	StatefulSet string `required:"" placeholder:"NAME" help:"StatefulSet of the nodes; no new Secret is created while they are running."`
}

// Run implements kong.
func (c *kubernetesSecretCmd) Run(ctx context.Context) error {
	p, err := pod.Open(os.Stdout)
	if err != nil {
		return err
	}
	return p.Secret(ctx, c.Name, c.StatefulSet)
}

type podFlags struct {
	connect.APIFlags
	Pod    string `required:"" env:"POD_NAME" placeholder:"NAME" help:"Name of this pod, used as the node id."`
	Volume string `default:"/var/lib/sluice" help:"Mount path of the data volume."`
}

type kubernetesPrepareCmd struct {
	podFlags
	From        string `arg:"" help:"Input configuration, without the node section."`
	To          string `arg:"" help:"Output path for the complete configuration."`
	Zone        string `env:"POD_ZONE" help:"Zone of the pod, if known."`
	Machine     string `required:"" env:"POD_NODE" placeholder:"NODE" help:"Kubernetes Node to read the zone from if --zone is not set."`
	ZoneKey     string `default:"topology.kubernetes.io/zone" help:"Node label that holds the zone."`
	DefaultZone string `placeholder:"ZONE" help:"Zone to use if the Node lacks that label; default: refuse to start."`
}

// Run implements kong.
func (c *kubernetesPrepareCmd) Run(ctx context.Context) error {
	p, err := pod.Open(os.Stdout)
	if err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		err = p.Prepare(ctx, pod.Start{Name: c.Pod, Volume: c.Volume, From: c.From, To: c.To, Zone: c.Zone, Machine: c.Machine, ZoneKey: c.ZoneKey, Default: c.DefaultZone}, cl)
		return unexplained(err)
	})
}

type kubernetesStopCmd struct {
	podFlags
	Linger     time.Duration `default:"3s" help:"Minimum time to keep serving, so that Services stop routing to this pod."`
	QuorumWait time.Duration `default:"10m" help:"Maximum time to wait for offline nodes while shards need this node for quorum."`
	LeaveWait  time.Duration `default:"1h" help:"Maximum time to wait for replicas to move to other nodes."`
}

// Run implements kong.
func (c *kubernetesStopCmd) Run(ctx context.Context) error {
	p, err := pod.Open(os.Stdout)
	if err != nil {
		return err
	}
	// Kubernetes drops what a hook prints, so it goes into the log of the node.
	if f, err := os.OpenFile("/proc/1/fd/2", os.O_WRONLY|os.O_APPEND, 0); err == nil {
		defer f.Close()
		p.Log = f
	}
	return c.With(func(cl *client.Client) error {
		return unexplained(p.Stop(ctx, pod.End{Name: c.Pod, Volume: c.Volume, Linger: c.Linger, QuorumMax: c.QuorumWait, LeaveMax: c.LeaveWait}, cl))
	})
}

// unexplained keeps an error of the Kubernetes API from being explained as one of a node.
func unexplained(err error) error {
	if err == nil {
		return nil
	}
	return errors.New(err.Error())
}
