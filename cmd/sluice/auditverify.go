package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/audit"
	"github.com/sluice-iot/sluice/audit/chain"
)

type auditVerifyCmd struct {
	apiFlag
	File     []string `arg:"" optional:"" help:"Exported files, in their order; - is standard input. Without any, all replicas of the cluster are checked."`
	Offline  bool     `help:"Look at the files alone. Then nobody notices if their last records are missing, or were changed."`
	Complete bool     `help:"The cluster may have no record behind the last one in the files."`
}

var errBroken = errors.New("the audit log is not as it was written")

func (c *auditVerifyCmd) Run(ctx context.Context) error {
	if len(c.File) == 0 {
		return c.with(func(cl *client.Client) error { return verifyCluster(ctx, stdout, cl) })
	}
	var check chain.Check
	for _, name := range c.File {
		if err := readAudit(&check, name); err != nil {
			return err
		}
	}
	for _, wrong := range check.Breaks {
		fmt.Fprintln(stdout, wrong)
	}
	broken := len(check.Breaks) > 0
	if !c.Offline && len(check.Found) > 0 {
		err := c.with(func(cl *client.Client) error {
			wrong, err := compareAudit(ctx, cl, check.Found, c.Complete)
			for _, text := range wrong {
				fmt.Fprintln(stdout, text)
			}
			broken = broken || len(wrong) > 0
			return err
		})
		if err != nil {
			return fmt.Errorf("compare the files with the cluster: %w; --offline looks at the files alone", err)
		}
	}
	for _, log := range slices.Sorted(maps.Keys(check.Found)) {
		f := check.Found[log]
		fmt.Fprintf(stdout, "%s: records %d to %d, the last one has the hash %s\n", log, f.First, f.Last, f.Hash)
	}
	if broken {
		return errBroken
	}
	return nil
}

func readAudit(check *chain.Check, name string) error {
	var in io.Reader = os.Stdin
	total := int64(0)
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		defer f.Close()
		if st, err := f.Stat(); err == nil {
			total = st.Size()
		}
		in = f
	}
	p := startProgress(name == "-", "reading "+name) // the program before it has its own pace
	defer p.stop()
	return check.Read(name, io.TeeReader(in, p.bytes(total)))
}

// compareAudit compares the last records of files with those of the cluster. What is wrong is returned; what cannot be
// compared, or came later, is said.
func compareAudit(ctx context.Context, cl *client.Client, found map[string]*chain.Found, complete bool) (wrong []string, err error) {
	at := audit.Position{}
	for log, f := range found {
		at[log] = f.Last
	}
	there, err := cl.CheckAudit(ctx, at)
	if err != nil {
		return nil, err
	}
	now, err := cl.CheckAudit(ctx, nil)
	if err != nil {
		return nil, err
	}
	for i, l := range there.Logs {
		f, newest := found[l.Log], now.Logs[i].Last
		switch {
		case f == nil && newest == 0:
			continue
		case f == nil:
			f = &chain.Found{}
		case f.Last > newest:
			wrong = append(wrong, fmt.Sprintf("%s: the files go on up to record %d, and the cluster has none behind %d: they are of another cluster, or it has lost records", l.Log, f.Last, newest))
		case f.Last+1 == l.First && f.Hash != l.Before, f.Last >= l.First && f.Hash != l.Hash:
			wrong = append(wrong, fmt.Sprintf("%s: record %d has the hash %s in the files, and another one in the cluster", l.Log, f.Last, f.Hash))
		case f.Last+1 < l.First:
			fmt.Fprintf(stdout, "%s: the cluster keeps records from %d on, so the end of the files cannot be compared\n", l.Log, l.First)
		}
		if newest > f.Last {
			text := fmt.Sprintf("%s: behind the last one in the files, the cluster has %d more", l.Log, newest-f.Last)
			if complete {
				wrong = append(wrong, text)
			} else {
				fmt.Fprintln(stdout, text)
			}
		}
	}
	return wrong, nil
}

// verifyCluster has all replicas compute the hashes again.
func verifyCluster(ctx context.Context, w io.Writer, cl *client.Client) error {
	check, err := working(false, "all replicas compute the hashes again", func() (api.AuditCheck, error) { return cl.CheckAudit(ctx, nil) })
	if err != nil {
		return err
	}
	t := newTable(w, "LOG", ">FIRST", ">LAST", "HASH OF THE LAST")
	broken := false
	for _, l := range check.Logs {
		if l.Last > 0 {
			t.row(l.Log, fmt.Sprint(l.First), fmt.Sprint(l.Last), l.Hash)
		}
		broken = broken || l.Wrong != ""
	}
	if err := t.flush(); err != nil {
		return err
	}
	fmt.Fprintln(w)
	t = newTable(w, "REPLICA", "STATE")
	for _, r := range check.Replicas {
		t.row(string(r.Node), replicaState(&r))
		broken = broken || len(r.Wrong) > 0
	}
	if err := t.flush(); err != nil {
		return err
	}
	if broken {
		return errBroken
	}
	return nil
}

func replicaState(r *api.AuditReplica) string {
	switch {
	case r.Error != "":
		return "not checked: " + printable(r.Error)
	case len(r.Wrong) > 0:
		return fmt.Sprint("NOT as it was written: ", printable(r.Wrong[0]))
	}
	return "whole"
}
