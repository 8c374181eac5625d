package clustercmd

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// nodesUsageCmd is the command "sluice nodes usage".
type nodesUsageCmd struct {
	connect.APIFlags
	Node string `help:"Show only this node."`
	JSON bool   `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *nodesUsageCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		usage, err := cl.Usage(ctx)
		if err != nil {
			return err
		}
		if c.Node != "" {
			usage.Missing = nil
			usage.Nodes = slices.DeleteFunc(usage.Nodes, func(n v1.NodeUsage) bool { return string(n.Node) != c.Node })
			if len(usage.Nodes) == 0 {
				return fmt.Errorf("node %s did not answer, or is not in this cluster: see sluice nodes list", output.Printable(c.Node))
			}
		}
		if c.JSON {
			return output.JSON(output.Stdout, usage)
		}
		return printUsage(output.Stdout, &usage)
	})
}

func printUsage(w io.Writer, usage *v1.Usage) error {
	for i := range usage.Nodes {
		n := &usage.Nodes[i]
		memory := output.Size(n.MemoryBytes)
		if n.MemoryLimit > 0 {
			memory += " of " + output.Size(n.MemoryLimit)
		}
		if i > 0 {
			fmt.Fprintln(w)
		}
		fmt.Fprintf(w, "node %s: memory %s, disk %s\n", n.Node, memory, output.Size(n.DiskBytes))
		t := output.NewTable(w, "IN", "KIND", ">SIZE", ">ENTRIES", "LARGEST OWNER", "ENDS")
		addKinds(t, "memory", n.Memory)
		addKinds(t, "disk", n.Disk)
		if err := t.Flush(); err != nil {
			return err
		}
	}
	for _, id := range usage.Missing {
		fmt.Fprintf(w, "\nnode %s did not answer\n", id)
	}
	return nil
}

func addKinds(t *output.Table, place string, kinds []v1.KindUsage) {
	for _, k := range kinds {
		entries, owner := "", ""
		if k.Entries > 0 {
			entries = output.Count(k.Entries)
		}
		if o := k.Largest; o != nil {
			owner = fmt.Sprintf("%s %s (%s)", o.Type, output.Printable(o.Name), output.Size(o.Bytes))
		}
		t.Row(place, k.Kind, output.Size(k.Bytes), entries, owner, k.Ends)
	}
}
