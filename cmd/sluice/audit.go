package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/audit"
)

type auditCmd struct {
	List   auditListCmd   `cmd:"" default:"withargs" role:"admin" help:"Show who did what, from where and with what outcome."`
	Export auditExportCmd `cmd:"" role:"admin" help:"Print the records as they are kept, a line of JSON each."`
	Verify auditVerifyCmd `cmd:"" role:"admin" help:"Find records that were removed, changed or reordered: in the cluster, or in exported files."`
	Limits auditLimitsCmd `cmd:"" role:"admin" help:"Show or change how much is kept."`
}

// auditFlags select records.
type auditFlags struct {
	apiFlag
	Log    string `enum:",acts,devices,refusals" default:"" help:"Only acts (of people and programs), devices (credentials that they got by themselves) or refusals."`
	Follow bool   `help:"Go on with what happens from now on."`
}

// follow passes the lines after a cursor to each, and then those that come, if that is wanted. rest is called whenever there are none for now.
func (f *auditFlags) follow(ctx context.Context, s audit.Selection, at *auditCursor, each func(line []byte, r *audit.Record) error, rest func() error) error {
	s.Log = f.Log
	return f.with(func(cl *client.Client) error {
		for said := false; ; {
			err := f.read(ctx, cl, s, at, each)
			if rerr := rest(); rerr != nil {
				return rerr
			}
			if !f.Follow || errors.As(err, new(outputError)) || errors.Is(err, api.ErrInvalid) || ctx.Err() != nil {
				return err
			}
			if err != nil && !said {
				fmt.Fprintln(stderr, "sluice: waiting for the cluster:", err)
			}
			said = err != nil
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(time.Second):
			}
		}
	})
}

// outputError is about what is written, not about the cluster.
type outputError struct{ error }

func (f *auditFlags) read(ctx context.Context, cl *client.Client, s audit.Selection, at *auditCursor, each func([]byte, *audit.Record) error) error {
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
	Since  string `default:"24h" placeholder:"TIME" help:"From this time on: RFC 3339, a date, or 2h for two hours ago (${default})."`
	Who    string `help:"Only what this one did: the name of a token or a certificate, the subject of a JWT."`
	Action string `help:"Only this, evict or create-token for example."`
	formatFlag
}

func (c *auditListCmd) Run(ctx context.Context) error {
	since, err := timeFlag("since", c.Since, time.Now())
	if err != nil {
		return err
	}
	item, end := listPrinter(outputFor(c.format()), c.format(), "records", auditColumns)
	err = c.follow(ctx, audit.Selection{From: since, Who: c.Who, Action: c.Action}, newAuditCursor(),
		func(_ []byte, r *audit.Record) error { return item(r) },
		func() error {
			if c.Follow && c.format() == "table" {
				return end()
			}
			return nil
		})
	if err == nil {
		err = end()
	}
	return err
}

var auditColumns = []column[audit.Record]{
	{"time", "TIME", func(r *audit.Record) string { return r.Time }},
	{"node", "NODE", func(r *audit.Record) string { return r.Node }},
	{"who", "WHO", func(r *audit.Record) string { return r.Who }},
	{"role", "", func(r *audit.Record) string { return string(r.Role) }},
	{"credential", "", func(r *audit.Record) string { return r.Credential }},
	{"from", "FROM", func(r *audit.Record) string { return r.From }},
	{"action", "ACTION", func(r *audit.Record) string { return r.Action }},
	{"target", "TARGET", func(r *audit.Record) string { return r.Target }},
	{">count", ">TIMES", func(r *audit.Record) string { return strconv.Itoa(max(r.Count, 1)) }},
	{"outcome", "OUTCOME", func(r *audit.Record) string { return string(r.Outcome) }},
	{"cause", "CAUSE", func(r *audit.Record) string { return r.Cause }},
	{"details", "DETAILS", auditDetails}, // last, since it may have 200 devices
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
	Since    string `placeholder:"TIME" help:"From this time on; otherwise all that there is."`
	To       string `placeholder:"TIME" help:"Before this time."`
	Position string `placeholder:"FILE" help:"Go on where this file says, and write there how far it went, after the lines are out."`
}

// Help implements kong.
func (auditExportCmd) Help() string {
	return `To keep everything elsewhere, for longer than the cluster does:

  sluice audit export --follow --position /var/lib/audit.position >> /var/lib/audit.jsonl
  sluice audit export --follow --position /var/lib/audit.position | logger -t sluice-audit

After an interruption it goes on by itself, or when it is started again. The last lines may come twice then, and
sluice audit verify knows that. If the cluster was restored, rolled back or recovered, it says so and exports the
affected logs again from their oldest record.`
}

func (c *auditExportCmd) Run(ctx context.Context) error {
	var s audit.Selection
	var err error
	if s.From, err = timeFlag("since", c.Since, time.Now()); err != nil {
		return err
	}
	if s.To, err = timeFlag("to", c.To, time.Now()); err != nil {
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
			fmt.Fprintf(stderr, "sluice: %s records %d to %d are not kept any more: export more often, or raise sluice audit limits\n", r.Chain.Log, before+1, r.Chain.Seq-1)
		}
		_, err := exactOut().Write(append(line[:len(line):len(line)], '\n')) // in one piece: who reads a pipe sees whole lines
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
	apiFlag
	MiB int64  `name:"mib" help:"Of all lines together, 1 to 1024."`
	Age string `help:"How long records stay, 7d to 3660d."`
}

func (c *auditLimitsCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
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
		_, err = fmt.Fprintf(stdout, "records stay for %s, up to %d MiB\n", l.Age, l.MiB)
		return err
	})
}
