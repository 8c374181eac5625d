package securitycmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/auditlog"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/internal/features/audit/state/chain"
)

type auditVerifyCmd struct {
	connect.APIFlags
	File     []string `arg:"" optional:"" help:"Exported files, in order; - for standard input. Without files, check all replicas in the cluster."`
	Offline  bool     `help:"Check the files without contacting the cluster. This cannot detect missing or modified records at their end."`
	Complete bool     `help:"Fail if the cluster has records after the last one in the files."`
}

var errBroken = errors.New("audit log verification failed")

func (c *auditVerifyCmd) Run(ctx context.Context) error {
	if len(c.File) == 0 {
		return c.With(func(cl *client.Client) error { return verifyCluster(ctx, output.Stdout, cl) })
	}
	var check chain.Check
	for _, name := range c.File {
		if err := readAudit(&check, name); err != nil {
			return err
		}
	}
	for _, wrong := range check.Breaks {
		fmt.Fprintln(output.Stdout, wrong)
	}
	broken := len(check.Breaks) > 0
	if !c.Offline && len(check.Found) > 0 {
		err := c.With(func(cl *client.Client) error {
			wrong, err := compareAudit(ctx, cl, check.Found, c.Complete)
			for _, text := range wrong {
				fmt.Fprintln(output.Stdout, text)
			}
			broken = broken || len(wrong) > 0
			return err
		})
		if err != nil {
			return fmt.Errorf("compare the files with the cluster: %w; use --offline to check only the files", err)
		}
	}
	for _, log := range slices.Sorted(maps.Keys(check.Found)) {
		f := check.Found[log]
		fmt.Fprintf(output.Stdout, "%s: records %d to %d, last hash %s\n", log, f.First, f.Last, f.Hash)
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
	p := progress.Start(name == "-", "reading "+name) // the program before it has its own pace
	defer p.Stop()
	return check.Read(name, io.TeeReader(in, p.Bytes(total)))
}

// compareAudit compares the last records of files with those of the cluster. What is wrong is returned; what cannot be
// compared, or came later, is said.
func compareAudit(ctx context.Context, cl *client.Client, found map[string]*chain.Found, complete bool) (wrong []string, err error) {
	at := auditlog.Position{}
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
			wrong = append(wrong, fmt.Sprintf("%s: the files end at record %d, but the cluster has none after %d: the files are from another cluster, or this one has lost records", l.Log, f.Last, newest))
		case f.Last+1 == l.First && f.Hash != l.Before, f.Last >= l.First && f.Hash != l.Hash:
			wrong = append(wrong, fmt.Sprintf("%s: record %d has hash %s in the files, but a different hash in the cluster", l.Log, f.Last, f.Hash))
		case f.Last+1 < l.First:
			fmt.Fprintf(output.Stdout, "%s: the cluster's oldest record is %d, so the end of the files cannot be compared\n", l.Log, l.First)
		}
		if newest > f.Last {
			text := fmt.Sprintf("%s: after the last record in the files, the cluster has %d more", l.Log, newest-f.Last)
			if complete {
				wrong = append(wrong, text)
			} else {
				fmt.Fprintln(output.Stdout, text)
			}
		}
	}
	return wrong, nil
}

// verifyCluster has all replicas compute the hashes again.
func verifyCluster(ctx context.Context, w io.Writer, cl *client.Client) error {
	check, err := progress.Working(false, "recomputing hashes on all replicas", func() (v1.AuditCheck, error) { return cl.CheckAudit(ctx, nil) })
	if err != nil {
		return err
	}
	t := output.NewTable(w, "LOG", ">FIRST", ">LAST", "HASH OF THE LAST")
	broken := false
	for _, l := range check.Logs {
		if l.Last > 0 {
			t.Row(l.Log, fmt.Sprint(l.First), fmt.Sprint(l.Last), l.Hash)
		}
		broken = broken || l.Wrong != ""
	}
	if err := t.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(w)
	t = output.NewTable(w, "REPLICA", "STATE")
	for _, r := range check.Replicas {
		t.Row(string(r.Node), replicaState(&r))
		broken = broken || len(r.Wrong) > 0
	}
	if err := t.Flush(); err != nil {
		return err
	}
	if broken {
		return errBroken
	}
	return nil
}

func replicaState(r *v1.AuditReplica) string {
	switch {
	case r.Error != "":
		return "not checked: " + output.Printable(r.Error)
	case len(r.Wrong) > 0:
		return fmt.Sprint("VERIFICATION FAILED: ", output.Printable(r.Wrong[0]))
	}
	return "whole"
}
