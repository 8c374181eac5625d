package devicecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/inventory"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// AWSCmd is the command "sluice aws".
type AWSCmd struct {
	Import awsImportCmd `cmd:"" role:"admin" help:"Import the devices of an AWS IoT Core account with their certificates and policies."`
	Script awsScriptCmd `cmd:"" help:"Print a shell script that exports an AWS IoT Core account for import."`
}

type awsScriptCmd struct{}

// Run implements kong.
func (awsScriptCmd) Run() error {
	_, err := io.WriteString(output.ExactOut(), inventory.Script)
	return err
}

type awsImportCmd struct {
	connect.APIFlags
	Dir       string `arg:"" help:"Directory of exported files, or a single file."`
	DryRun    bool   `help:"Read the export and print the report without contacting the cluster."`
	Enforce   bool   `help:"Enforce the policies. Otherwise they run in dry-run mode until the cluster enforces any policy."`
	Overwrite bool   `help:"Discard changes made in the cluster to imported policies and attributes."`
	Report    string `placeholder:"FILE" help:"Write all items that are not imported to this file, one per line."`
}

// Help is shown with --help.
func (awsImportCmd) Help() string {
	return `The import reads the output of the AWS CLI. On a machine with the AWS CLI, run:

  sluice aws script > export.sh
  sh export.sh aws-fleet

The import itself does not contact AWS. It is safe to repeat, and resumes after an interruption. Anything you have
revoked, disabled, deleted, edited or enforced in the cluster is left unchanged.

  sluice aws import aws-fleet --dry-run
  sluice aws import aws-fleet`
}

// Run implements kong.
func (c *awsImportCmd) Run(ctx context.Context) error {
	inv, err := inventory.Read(c.Dir)
	if err != nil {
		return fmt.Errorf("nothing imported: %w", err)
	}
	im := &awsImport{enforce: c.Enforce, overwrite: c.Overwrite, mode: inventory.Auto}
	im.meter = progress.StartLong("importing devices", nil)
	if c.DryRun {
		im.translate(inv)
		im.meter.Stop()
	} else {
		err = c.With(func(cl *client.Client) error { return im.run(ctx, cl, inv) })
		im.meter.Stop()
		fmt.Fprintf(output.Stdout, "%d certificates registered, %d already present, %d revoked; attributes of %d devices set\n",
			im.registered.Load(), im.present, im.revoked, im.described.Load())
	}
	err = errors.Join(err, im.report(output.Stdout, c.Report))
	switch {
	case err != nil || len(im.plan.Policies) == 0 || c.Enforce:
	case c.DryRun:
		fmt.Fprintln(output.Stdout, "\nThe policies will be enforced if you pass --enforce or the cluster enforces any policy.")
	case im.mode == inventory.Enforced:
		fmt.Fprintln(output.Stdout, "\nThe policies are enforced, because the cluster already denies anything that no policy allows. See sluice policy refusals")
	default:
		fmt.Fprintln(output.Stdout, "\nThe policies are not enforced yet. Once devices have connected, see what would be denied: sluice policy refusals\nTo enforce the policies, repeat the import with --enforce")
	}
	return err
}

// awsImport brings a plan into a cluster.
type awsImport struct {
	enforce, overwrite bool

	mode     inventory.Mode    // of the policies
	stored   map[string]string // the cluster's policies before the import
	accounts map[string]*v1.DeviceCredentials
	repeated bool // the cluster has had an import before

	notes      sync.Mutex // guards plan.Notes
	plan       inventory.Plan
	meter      *progress.Meter
	present    int
	revoked    int
	registered atomic.Int64
	described  atomic.Int64
}

func (im *awsImport) note(what, name string) {
	im.notes.Lock()
	defer im.notes.Unlock()
	im.plan.Notes = append(im.plan.Notes, inventory.Note{What: what, Name: name})
}

// translate makes the plan. A policy that an earlier import has stored for all devices stays so.
func (im *awsImport) translate(inv *inventory.Inventory) {
	im.plan = inv.ScopedPlan(true, func(name string) bool { return inventory.ForAllDevices(im.stored[name]) })
	certificates := 0
	for i := range im.plan.Devices {
		certificates += len(im.plan.Devices[i].Certificates)
	}
	im.meter.Printf("%d devices, %d certificates, %d policies\n", len(im.plan.Devices), certificates, len(im.plan.Policies))
}

// run has this order so that a policy exists before a device names it, devices name a policy before it is limited to them,
// and no device logs in before its rules are there.
func (im *awsImport) run(ctx context.Context, cl *client.Client, inv *inventory.Inventory) error {
	if err := im.readPolicies(ctx, cl); err != nil {
		return fmt.Errorf("read the policies of the cluster: %w", err)
	}
	im.translate(inv)
	for _, step := range []func(context.Context, *client.Client) error{im.readAccounts, im.createPolicies, im.describe, im.updatePolicies} {
		if err := step(ctx, cl); err != nil {
			return err
		}
	}
	missing, err := im.compare(ctx, cl)
	if err != nil {
		return err
	}
	return im.register(ctx, cl, missing)
}

// awsNote marks imported certificates, and those that renew them.
const awsNote = "AWS IoT Core"

func (im *awsImport) readAccounts(ctx context.Context, cl *client.Client) error {
	im.accounts = map[string]*v1.DeviceCredentials{}
	for d, err := range cl.AllCredentials(ctx, time.Time{}) {
		if err != nil {
			return fmt.Errorf("read the credentials of the cluster: %w", err)
		}
		im.accounts[d.Device] = &d
		im.repeated = im.repeated || slices.ContainsFunc(d.Credentials, func(c v1.Credential) bool { return c.Note == awsNote })
	}
	for name := range im.plan.Policies {
		im.repeated = im.repeated || im.stored[name] != ""
	}
	return nil
}

// asImported reports whether a credential is a certificate of an import that the device has not replaced.
func asImported(c v1.Credential) bool { return c.Note == awsNote && c.Expires == nil }

// superseded reports whether a device has only credentials of this cluster: it has renewed its certificate, or was deleted
// and registered again. Its account may have forgotten the old certificate, which must not come back.
func (im *awsImport) superseded(known *v1.DeviceCredentials) bool {
	return im.repeated && !im.overwrite && known != nil && len(known.Credentials) > 0 && !slices.ContainsFunc(known.Credentials, asImported)
}

// noteUnlisted reports valid certificates of an earlier import that the lists no longer have for the device. The lists may be
// partial, so they are not revoked.
func (im *awsImport) noteUnlisted(d *inventory.Device, known *v1.DeviceCredentials) {
	if known == nil {
		return
	}
	for _, c := range known.Credentials {
		if asImported(c) && !c.Revoked && !slices.Contains(d.Certificates, c.Name) && !slices.Contains(d.Closed, c.Name) {
			im.note("certificates that are no longer in the export but are still accepted: use sluice device revoke", c.Name+" of "+d.Name)
		}
	}
}

// noteUnlistedThings is noteUnlisted for the devices that the lists no longer have at all.
func (im *awsImport) noteUnlistedThings() {
	unlisted := maps.Clone(im.accounts)
	for i := range im.plan.Devices {
		delete(unlisted, im.plan.Devices[i].Name)
	}
	for _, name := range slices.Sorted(maps.Keys(unlisted)) {
		if unlisted[name].State == "enabled" {
			im.noteUnlisted(&inventory.Device{Name: name}, unlisted[name])
		}
	}
}

// compare finds the credentials that the cluster has not got, and takes away those that may not log in any more.
func (im *awsImport) compare(ctx context.Context, cl *client.Client) (missing []v1.Registration, err error) {
	im.noteUnlistedThings()
	for i := range im.plan.Devices {
		d := &im.plan.Devices[i]
		known := im.accounts[d.Name]
		im.noteUnlisted(d, known)
		find := func(id string) *v1.Credential {
			if known != nil {
				for i := range known.Credentials {
					if known.Credentials[i].Name == id {
						return &known.Credentials[i]
					}
				}
			}
			return nil
		}
		for _, id := range d.Closed {
			if c := find(id); c != nil && !c.Revoked {
				if err := cl.Revoke(ctx, d.Name, id); err != nil {
					return nil, fmt.Errorf("revoke certificate %s of %s: %w", id, d.Name, err)
				}
				im.revoked++
			}
		}
		for _, id := range d.Certificates {
			switch c := find(id); {
			case known != nil && known.State == "deleted":
				im.note("devices deleted in this cluster, not recreated", d.Name)
			case c == nil && im.superseded(known):
				im.note("certificates of devices with other credentials in this cluster, skipped without --overwrite", id+" of "+d.Name)
			case c == nil:
				missing = append(missing, v1.Registration{Device: d.Name, Fingerprint: id, Note: awsNote})
			case c.Revoked:
				im.note("certificates revoked in this cluster, not reinstated", id+" of "+d.Name)
			default:
				im.present++
			}
		}
	}
	return missing, nil
}

func (im *awsImport) register(ctx context.Context, cl *client.Client, list []v1.Registration) error {
	size := int64(len(list))
	for len(list) > 0 {
		batch := list[:min(len(list), v1.RegistrationsMax)]
		list = list[len(batch):]
		for try := 1; len(batch) > 0; try++ {
			out, err := cl.Register(ctx, batch)
			if err != nil {
				return err
			}
			var again []v1.Registration
			for i := range out {
				switch x := &out[i]; {
				case x.Error == "":
					im.registered.Add(1)
				case x.Invalid:
					im.note("certificates rejected by the cluster", fmt.Sprintf("%s of %s: %s", batch[i].Fingerprint, x.Device, x.Error))
				case try == sendTries:
					return fmt.Errorf("device %s: %s: run the same command again to resume", x.Device, x.Error)
				default:
					again = append(again, batch[i])
				}
			}
			if batch = again; len(batch) > 0 {
				if !retry.Wait(ctx, time.Second) {
					return ctx.Err()
				}
			}
		}
		im.meter.Set(size-int64(len(list)), size, "certificates")
		im.meter.Count(im.registered.Load())
	}
	return nil
}

// awsPutsAtOnce is how many devices get their attributes at the same time: each waits for a commit of its shard.
const awsPutsAtOnce = 64

// describe gives the devices their attributes, beside those that they have.
func (im *awsImport) describe(ctx context.Context, cl *client.Client) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(awsPutsAtOnce)
	im.meter.Step("setting attributes")
	for i := range im.plan.Devices {
		d := &im.plan.Devices[i]
		known := im.accounts[d.Name]
		if deleted := known != nil && known.State == "deleted"; !deleted && (len(d.Attributes) > 0 || known != nil) && ctx.Err() == nil {
			g.Go(func() error {
				changed, err := im.merge(ctx, cl, d)
				if changed {
					im.described.Add(1)
				}
				if err != nil {
					return fmt.Errorf("attributes of %s: %w: run the same command again to resume", d.Name, err)
				}
				return nil
			})
		}
		im.meter.Set(int64(i), int64(len(im.plan.Devices)), "devices")
		im.meter.Count(int64(i))
	}
	return g.Wait()
}

// merge sets attributes of a device, and reports whether that was necessary.
func (im *awsImport) merge(ctx context.Context, cl *client.Client, d *inventory.Device) (changed bool, err error) {
	how := inventory.AttributeMerge{Overwrite: im.overwrite, Remove: len(im.plan.Policies) > 0 && len(d.Certificates) > 0}
	for range setAttemptsMax {
		have, etag, err := cl.Attributes(ctx, d.Name)
		when := client.Precondition{IfMatch: etag}
		if errors.Is(err, v1.ErrNotFound) {
			when, err = client.Precondition{IfNoneMatch: "*"}, nil
		}
		if err != nil {
			return false, err
		}
		all, conflicts := how.Apply(have, im.plan.Wanted(d, have))
		for _, key := range conflicts {
			im.note("attributes changed both in AWS and in this cluster, not updated without --overwrite", key+" of "+d.Name)
		}
		if maps.Equal(all, have) {
			return false, nil
		}
		if _, _, err = cl.PutAttributes(ctx, d.Name, all, when); !errors.Is(err, v1.ErrPrecondition) {
			return err == nil, err
		}
	}
	return false, errors.New("too many concurrent updates")
}

// notesShown is how many names of a kind are on the screen.
const notesShown = 5

// report says what has no translation: some of each kind on the screen, everything in the file.
func (im *awsImport) report(w io.Writer, path string) error {
	byKind := map[string][]string{}
	for _, n := range im.plan.Notes {
		byKind[n.What] = append(byKind[n.What], n.Name)
	}
	var all strings.Builder
	for _, what := range slices.Sorted(maps.Keys(byKind)) {
		names := byKind[what]
		slices.Sort(names)
		names = slices.Compact(names)
		fmt.Fprintf(w, "\n%d %s\n", len(names), output.Printable(what))
		for _, name := range names {
			fmt.Fprintf(&all, "%s\t%s\n", what, name)
		}
		shown := names
		if len(names) > 2*notesShown {
			shown = names[:notesShown]
		}
		for _, name := range shown {
			fmt.Fprintf(w, "  %s\n", output.Printable(name))
		}
		if more := len(names) - len(shown); more > 0 {
			fmt.Fprintf(w, "  and %d more: see %s for the full list\n", more, cmp.Or(path, "--report FILE"))
		}
	}
	if path == "" {
		return nil
	}
	return os.WriteFile(path, []byte(all.String()), 0o600)
}
