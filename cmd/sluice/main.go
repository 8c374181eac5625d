package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"reflect"
	"strings"
	"syscall"
	"time"

	"github.com/alecthomas/kong"

	"github.com/sluice-iot/sluice/internal/clock"
	"github.com/sluice-iot/sluice/internal/collector"
	"github.com/sluice-iot/sluice/internal/obs"
	"github.com/sluice-iot/sluice/internal/tick"
	"github.com/sluice-iot/sluice/node"
)

type cli struct {
	ShowVersion kong.VersionFlag `name:"version" hidden:"" help:"Print the version."`

	Dev       devCmd    `cmd:"" help:"Run a local cluster of real node processes in the foreground."`
	SmokeTest smokeCmd  `cmd:"" help:"Publish through each node of a local cluster and read back through another."`
	Node      nodeCmd   `cmd:"" help:"Run one node in the foreground."`
	Config    configCmd `cmd:"" help:"Check or print a node's configuration."`

	Probe      probeCmd      `cmd:"" role:"anybody" help:"Ask whether a node lives, has started, serves or is ready; the exit code tells."`
	Kubernetes kubernetesCmd `cmd:"" help:"What the pods of the Helm chart run beside the node."`

	Status     statusCmd     `cmd:"" role:"viewer" help:"Show nodes, shards and the ledger of the cluster."`
	Top        topCmd        `cmd:"" role:"viewer" help:"Watch nodes, shards, rates, latencies, backlog and the hottest devices, live."`
	Nodes      nodesCmd      `cmd:"" help:"List the nodes, let some leave, or evict one for ever."`
	Shards     shardsCmd     `cmd:"" help:"List the shards, or accept the loss of rows that a database has lost."`
	Device     deviceCmd     `cmd:"" help:"List and show devices, their latest readings and health; set their attributes, credentials and states."`
	Group      groupCmd      `cmd:"" help:"List groups of devices, put devices into them and take them out."`
	Command    commandCmd    `cmd:"" help:"Send commands to devices, see their results, take back what waits."`
	Shadow     shadowCmd     `cmd:"" help:"Read, update and delete the shadows of a device: what it should be, and what it reports."`
	Query      queryCmd      `cmd:"" role:"viewer" help:"Print readings of a device, or figures over buckets of time."`
	Trace      traceCmd      `cmd:"" role:"viewer" help:"Show where the recent messages of a device are and how long each step took, or why they were refused."`
	Anomalies  anomaliesCmd  `cmd:"" help:"List or follow anomalies; maintenance, feedback, target, physical ranges, health rules."`
	Mapping    mappingCmd    `cmd:"" help:"Make telemetry of messages in other forms: rules, ready mappings, a dry run."`
	Quarantine quarantineCmd `cmd:"" help:"List, replay or drop messages that are no telemetry."`

	AWS      awsCmd      `cmd:"" name:"aws" help:"Take over the devices of an AWS IoT Core account."`
	CA       caCmd       `cmd:"" name:"ca" help:"Authorities of yours whose certificates say which device somebody is."`
	Policy   policyCmd   `cmd:"" help:"Say what MQTT clients may do, try it, and see what was refused."`
	Template templateCmd `cmd:"" help:"Say what becomes of devices that come in by themselves."`
	Claim    claimCmd    `cmd:"" help:"Let devices in that have no credential yet: make, list, revoke claims."`
	Clients  clientsCmd  `cmd:"" help:"List and show MQTT clients, disconnect them, end their sessions."`
	Retained retainedCmd `cmd:"" help:"List or delete retained MQTT messages."`

	Job      jobCmd      `cmd:"" help:"Have many devices do something: make a job, follow, pause, resume or cancel it."`
	Firmware firmwareCmd `cmd:"" help:"Store signed firmware, and roll it out while the telemetry is watched."`

	Deadletter deadletterCmd `cmd:"" help:"List, replay or drop rows that the database refused."`

	Import   importCmd   `cmd:"" role:"viewer" help:"Send a CSV or NDJSON file to the cluster."`
	Simulate simulateCmd `cmd:"" role:"viewer" help:"Publish as many simulated devices."`
	Detect   detectCmd   `cmd:"" help:"Find anomalies in a CSV file, without a cluster."`

	Cert      certCmd      `cmd:"" help:"Certificates of nodes and devices."`
	Token     tokenCmd     `cmd:"" help:"Tokens of people and programs: make, list, revoke."`
	Audit     auditCmd     `cmd:"" help:"Who did what: show it, export it, and check that nobody has changed it."`
	Log       logCmd       `cmd:"" help:"Show or change what running nodes write to their logs."`
	Cluster   clusterCmd   `cmd:"" help:"Create a cluster, change its copies, or recover one that has lost most of its disks."`
	Drain     drainCmd     `cmd:"" role:"operator" help:"Let a node's clients, leaderships and then its replicas go to the others, until its next start or --cancel."`
	Rebalance rebalanceCmd `cmd:"" role:"viewer" help:"Show what would move, or wait until replicas, leaders and clients are spread evenly."`
	Backup    backupCmd    `cmd:"" help:"Back up everything that a cluster has, and restore it into empty nodes."`
	Archive   archiveCmd   `cmd:"" help:"Publish the rows of an archive, or of a copy of the store, again."`
	Database  databaseCmd  `cmd:"" help:"Prepare the database."`
	WAL       walCmd       `cmd:"" name:"wal" help:"Look into a stopped node's log."`

	Bench   benchCmd   `cmd:"" help:"Measure on this machine."`
	Version versionCmd `cmd:"" help:"Print the version."`
}

func main() {
	os.Exit(run(os.Args[1:]))
}

// run executes one command; every failure is one line on stderr.
func run(args []string) int {
	// First of all: until then a signal ends the process on the spot.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	exit := -1
	parser, err := kong.New(grammar(args), kong.Name("sluice"), kong.UsageOnError(), kong.Exit(func(code int) { exit = code }),
		kong.Vars{"version": versionLine(version, revision)}, kong.TypeMapper(reflect.TypeFor[time.Duration](), kong.MapperFunc(duration)), kong.Help(help),
		kong.Description("A distributed time-series ingestion cluster for devices."))
	if err != nil {
		return fail(err)
	}
	sayRoles(parser.Model.Node)
	k, err := parser.Parse(args)
	if exit >= 0 {
		return exit
	}
	if err != nil {
		command := "sluice"
		if p := (*kong.ParseError)(nil); errors.As(err, &p) && p.Context.Selected() != nil {
			command = p.Context.Selected().FullPath()
		}
		return fail(fmt.Errorf("%w: see %s --help", err, command))
	}
	k.BindTo(ctx, (*context.Context)(nil))
	if err := k.Run(); err != nil {
		return fail(err)
	}
	return 0
}

// grammar has only the command that args begin with, if there is one: to read the flags of all takes kong longer than most commands run.
func grammar(args []string) any {
	all := reflect.TypeFor[cli]()
	for f := range all.Fields() {
		if _, command := f.Tag.Lookup("cmd"); command && len(args) > 0 && strings.EqualFold(f.Name, strings.ReplaceAll(args[0], "-", "")) {
			return reflect.New(reflect.StructOf([]reflect.StructField{all.Field(0), f})).Interface()
		}
	}
	return &cli{}
}

// duration reads flags that are a length of time, with days as everywhere else.
func duration(ctx *kong.DecodeContext, target reflect.Value) error {
	var text string
	if err := ctx.Scan.PopValueInto("duration", &text); err != nil {
		return err
	}
	d, err := clock.ParseDuration(text)
	if err != nil {
		return fmt.Errorf("%q is no length of time: use 90m, 12h or 30d", text)
	}
	target.SetInt(int64(d))
	return nil
}

// help does not show flags as required of which one is enough. The process ends behind it.
func help(options kong.HelpOptions, ctx *kong.Context) error {
	if n := ctx.Selected(); n != nil {
		for _, f := range n.Flags {
			f.Required = f.Required && len(f.Xor) == 0
		}
	}
	return kong.DefaultHelpPrinter(options, ctx)
}

func fail(err error) int {
	fmt.Fprintln(stderr, "sluice: "+strings.Join(strings.Split(strings.TrimSpace(err.Error()), "\n"), "; "))
	return 1
}

// garbageMax is what a node with much state has for garbage, in bytes: at 100,000 messages a second the collector runs every
// few seconds.
const garbageMax = 512 << 20

type nodeCmd struct {
	Config string   `required:"" type:"path" placeholder:"FILE" help:"Configuration file (YAML)."`
	Set    []string `sep:"none" placeholder:"KEY=VALUE" help:"Override a key of the file, mqtt.listen=127.0.0.1:1883 for example; may be repeated."`
	Join   string   `placeholder:"FILE" help:"File with the token of sluice cluster invite, - for standard input; SLUICE_JOIN has the token itself. For the first start."`
}

func (c *nodeCmd) Run(ctx context.Context) error {
	if t, err := joinToken(c.Join); err != nil {
		return err
	} else if t != nil {
		log := obs.NewLog(os.Stderr, obs.Text, slog.LevelInfo)
		err := node.Join(ctx, slog.New(log), c.Config, os.Environ(), c.Set, *t)
		log.Close()
		if err != nil {
			return err
		}
	}
	cfg, err := node.LoadConfig(c.Config, os.Environ(), c.Set)
	if err != nil {
		return err
	}
	level, err := cfg.Log.SlogLevel()
	if err != nil {
		return err
	}
	log := obs.NewLog(os.Stderr, cfg.Log.Format, level)
	defer log.Close()
	if services := node.ServicesIn(os.Environ()); len(services) > 0 {
		slog.New(log).Info("variables of Kubernetes Services are no settings", "services", strings.Join(services, ","))
	}
	tick.Slacken()
	collector.Bound(garbageMax)
	go collector.Release(ctx)
	return node.Run(ctx, log, version, cfg)
}
