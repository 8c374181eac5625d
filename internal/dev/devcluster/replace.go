package devcluster

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
)

// Replace stops a node of the local cluster in dir, whoever has started it, starts it with another executable, and waits
// until it is ready. The new process outlives the caller; Stop of the Cluster that made the directory ends it.
func Replace(ctx context.Context, dir, id, binary string) error {
	infos, err := Load(dir)
	if err != nil {
		return err
	}
	c := &Cluster{opt: Options{Dir: dir}, exited: make(chan *Node, 1)}
	for _, info := range infos {
		c.nodes = append(c.nodes, &Node{NodeInfo: info, cluster: c})
	}
	i := slices.IndexFunc(c.nodes, func(n *Node) bool { return n.ID == id })
	if i < 0 {
		return fmt.Errorf("the local cluster in %s has no node %s", dir, id)
	}
	n := c.nodes[i]
	at := slices.Index(n.Cmd, "--config") - 2 // behind a prefix: BINARY node --config FILE
	if at < 0 {
		return fmt.Errorf("%s/dev.json has no command for %s", dir, id)
	}
	if n.Cmd[at], err = filepath.Abs(binary); err != nil {
		return fmt.Errorf("find %s: %w", binary, err)
	}
	if err := n.terminateForeign(stopMax); err != nil {
		return err
	}
	if err := n.Start(); err != nil {
		return err
	}
	return n.WaitReady(ctx)
}
