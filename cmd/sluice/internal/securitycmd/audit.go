package securitycmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/auditlog"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/features/audit"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// AuditCmd is the command "sluice audit".
type AuditCmd struct {
	List   auditListCmd   `cmd:"" default:"withargs" role:"admin" help:"List audit records with actor, action, source address and outcome."`
	Export auditExportCmd `cmd:"" role:"admin" help:"Export audit records as stored, one JSON object per line."`
	Verify auditVerifyCmd `cmd:"" role:"admin" help:"Detect removed, modified or reordered records in the cluster or in exported files."`
	Limits auditLimitsCmd `cmd:"" role:"admin" help:"Show or change the retention limits of the audit log."`
}

// auditFlags select records.
type auditFlags struct {
	connect.APIFlags
	Log    string `enum:",acts,devices,refusals" default:"" help:"Select one log: acts (actions of users and programs), devices (self-provisioned credentials) or refusals."`
	Follow bool   `help:"Keep printing new records."`
}

// follow passes the lines after a cursor to each, and then those that come, if that is wanted. rest is called whenever there are none for now.
func (f *auditFlags) follow(ctx context.Context, s auditlog.Selection, at *auditCursor, each func(line []byte, r *audit.Record) error, rest func() error) error {
	s.Log = f.Log
	return f.With(func(cl *client.Client) error {
		for said := false; ; {
			err := f.read(ctx, cl, s, at, each)
			if rerr := rest(); rerr != nil {
				return rerr
			}
			if !f.Follow || errors.As(err, new(outputError)) || errors.Is(err, v1.ErrInvalid) || ctx.Err() != nil {
				return err
			}
			if err != nil && !said {
				fmt.Fprintln(output.Stderr, "sluice: waiting for the cluster:", err)
			}
			said = err != nil
			if !retry.Wait(ctx, time.Second) {
				return nil
			}
		}
	})
}

// outputError is about what is written, not about the cluster.
type outputError struct{ error }

func (f *auditFlags) read(ctx context.Context, cl *client.Client, s auditlog.Selection, at *auditCursor, each func([]byte, *audit.Record) error) error {
	if err := at.check(ctx, cl, s.Log); err != nil {
		return err
	}
	s.After = maps.Clone(at.after)
	for line, err := range cl.Audit(ctx, s) {
		if err != nil {
			return err
		}
		r, err := decodeAuditRecord(line)
		if err != nil {
			return err
		}
		if !at.continuedBy(r) {
			at.rewind(r.Chain.Log)
			return f.read(ctx, cl, s, at, each)
		}
		if err := each(line, r); err != nil {
			return outputError{err}
		}
		at.advance(line, r)
	}
	return nil
}

type auditListCmd struct {
	auditFlags
	Since  string `default:"24h" placeholder:"TIME" help:"Start time: RFC 3339, a date, or 2h for two hours ago (${default})."`
	Who    string `help:"Filter by actor: a token name, certificate name or JWT subject."`
	Action string `help:"Filter by action, such as evict or create-token."`
	listing.FormatFlag
}

func (c *auditListCmd) Run(ctx context.Context) error {
	since, err := flagvalue.Time("since", c.Since, time.Now())
	if err != nil {
		return err
	}
	item, end := listing.Printer(output.OutputFor(c.Selected()), c.Selected(), "records", auditColumns)
	err = c.follow(ctx, auditlog.Selection{From: since, Who: c.Who, Action: c.Action}, newAuditCursor(),
		func(_ []byte, r *audit.Record) error { return item(r) },
		func() error {
			if c.Follow && c.Selected() == "table" {
				return end()
			}
			return nil
		})
	if err == nil {
		err = end()
	}
	return err
}

var auditColumns = []listing.Column[audit.Record]{
	{Name: "time", Title: "TIME", Cell: func(r *audit.Record) string { return r.Time }},
	{Name: "node", Title: "NODE", Cell: func(r *audit.Record) string { return r.Node }},
	{Name: "who", Title: "WHO", Cell: func(r *audit.Record) string { return r.Who }},
	{Name: "role", Title: "", Cell: func(r *audit.Record) string { return string(r.Role) }},
	{Name: "credential", Title: "", Cell: func(r *audit.Record) string { return r.Credential }},
	{Name: "from", Title: "FROM", Cell: func(r *audit.Record) string { return r.From }},
	{Name: "action", Title: "ACTION", Cell: func(r *audit.Record) string { return r.Action }},
	{Name: "target", Title: "TARGET", Cell: func(r *audit.Record) string { return r.Target }},
	{Name: ">count", Title: ">TIMES", Cell: func(r *audit.Record) string { return strconv.Itoa(max(r.Count, 1)) }},
	{Name: "outcome", Title: "OUTCOME", Cell: func(r *audit.Record) string { return string(r.Outcome) }},
	{Name: "cause", Title: "CAUSE", Cell: func(r *audit.Record) string { return r.Cause }},
	{Name: "details", Title: "DETAILS", Cell: auditDetails}, // last, since it may have 200 devices
}

func auditDetails(r *audit.Record) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(r.Details)) {
		parts = append(parts, name+"="+r.Details[name])
	}
	return strings.Join(parts, " ")
}

type auditExportCmd struct {
	auditFlags
	Since    string `placeholder:"TIME" help:"Start time; default: the oldest record."`
	To       string `placeholder:"TIME" help:"End time (exclusive)."`
	Position string `placeholder:"FILE" help:"Resume from the position in this file, and update it after writing the records."`
}

// Help implements kong.
func (auditExportCmd) Help() string {
	return `To keep records beyond the cluster's retention limits:

  sluice audit export --follow --position /var/lib/audit.position >> /var/lib/audit.jsonl
  sluice audit export --follow --position /var/lib/audit.position | logger -t sluice-audit

The export resumes after a lost connection or a restart. It may then repeat the last few lines, which
sluice audit verify tolerates. If the cluster was restored, rolled back or recovered, the command prints a warning
and exports the affected logs again from their oldest record.`
}

func (c *auditExportCmd) Run(ctx context.Context) error {
	var s auditlog.Selection
	var err error
	if s.From, err = flagvalue.Time("since", c.Since, time.Now()); err != nil {
		return err
	}
	if s.To, err = flagvalue.Time("to", c.To, time.Now()); err != nil {
		return err
	}
	at := newAuditCursor()
	if c.Position != "" {
		if at, err = loadAuditCursor(c.Position); err != nil {
			return err
		}
	}
	written := at.encode()
	return c.follow(ctx, s, at, func(line []byte, r *audit.Record) error {
		if before := at.after[r.Chain.Log]; before > 0 && r.Chain.Seq > before+1 {
			fmt.Fprintf(output.Stderr, "sluice: %s records %d to %d are no longer retained: export more often, or raise sluice audit limits\n", r.Chain.Log, before+1, r.Chain.Seq-1)
		}
		_, err := output.ExactOut().Write(append(line[:len(line):len(line)], '\n')) // in one piece: who reads a pipe sees whole lines
		return err
	}, func() error {
		now := at.encode()
		if c.Position == "" || now == written {
			return nil
		}
		written = now
		return at.save(c.Position)
	})
}

type auditLimitsCmd struct {
	connect.APIFlags
	MiB int64  `name:"mib" help:"Maximum total size of the records in MiB, 1 to 1024."`
	Age string `help:"Retention period, 7d to 3660d."`
}

func (c *auditLimitsCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		l, err := cl.AuditLimits(ctx)
		if err != nil {
			return err
		}
		if c.MiB != 0 || c.Age != "" {
			if c.MiB != 0 {
				l.MiB = c.MiB
			}
			if c.Age != "" {
				l.Age = c.Age
			}
			if err := cl.SetAuditLimits(ctx, l); err != nil {
				return err
			}
		}
		_, err = fmt.Fprintf(output.Stdout, "records are kept for %s, up to %d MiB\n", l.Age, l.MiB)
		return err
	})
}
