package root

import (
	"reflect"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/alertcmd"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/clustercmd"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/cmdline"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/controlcmd"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/dashboardcmd"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/datacmd"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/devicecmd"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/edgecmd"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/feedcmd"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/modelcmd"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/notifycmd"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/securitycmd"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/servercmd"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/settingscmd"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/storagecmd"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/toolcmd"
)

// Commands lists the top-level commands in the order of the help page. A section tag starts a section.
type Commands struct {
	ShowVersion kong.VersionFlag `name:"version" hidden:"" help:"Print the version."`

	Dev        servercmd.DevCmd        `cmd:"" section:"Nodes, settings and cluster" help:"Run a local development cluster."`
	SmokeTest  servercmd.SmokeCmd      `cmd:"" help:"Check that a local cluster stores and returns data."`
	Node       servercmd.NodeCmd       `cmd:"" help:"Run one node in the foreground."`
	Apply      settingscmd.ApplyCmd    `cmd:"" role:"operator" help:"Apply rules, policies and other settings from files."`
	Settings   settingscmd.SettingsCmd `cmd:"" help:"List, export or delete the cluster's settings."`
	Config     servercmd.ConfigCmd     `cmd:"" help:"Validate or print a node's configuration."`
	Probe      servercmd.ProbeCmd      `cmd:"" role:"anybody" help:"Check a node's liveness or readiness."`
	Kubernetes servercmd.KubernetesCmd `cmd:"" help:"Run the pod lifecycle hooks of the Helm chart."`

	Status    clustercmd.StatusCmd    `cmd:"" role:"viewer" help:"Show nodes, shards, alarms and message counts."`
	Top       clustercmd.TopCmd       `cmd:"" role:"viewer" help:"Monitor throughput, latency and backlog."`
	Cluster   clustercmd.ClusterCmd   `cmd:"" help:"Create, secure, upgrade or recover a cluster; set its replicas."`
	Nodes     clustercmd.NodesCmd     `cmd:"" help:"List, remove or evict nodes."`
	Shards    clustercmd.ShardsCmd    `cmd:"" help:"List shards, change their number or accept data loss."`
	Drain     clustercmd.DrainCmd     `cmd:"" role:"operator" help:"Move clients, leaders and replicas off a node."`
	Rebalance clustercmd.RebalanceCmd `cmd:"" role:"viewer" help:"Spread replicas, leaders and clients evenly."`
	Log       clustercmd.LogCmd       `cmd:"" help:"Show or change the log level of running nodes."`

	Query      datacmd.QueryCmd      `cmd:"" role:"viewer" section:"Telemetry and alerts" help:"Print readings or aggregates."`
	Feed       feedcmd.FeedCmd       `cmd:"" help:"Stream readings to consumers; connect Kafka, NATS and MQTT."`
	PromQL     datacmd.PromQLCmd     `cmd:"" name:"promql" role:"viewer" help:"Evaluate a PromQL expression over readings."`
	Export     datacmd.ExportCmd     `cmd:"" role:"viewer" help:"Export readings and attributes as CSV or Parquet."`
	Import     datacmd.ImportCmd     `cmd:"" role:"viewer" help:"Import readings from a file."`
	Simulate   datacmd.SimulateCmd   `cmd:"" role:"viewer" help:"Publish readings from simulated devices."`
	Dashboard  dashboardcmd.Cmd      `cmd:"" help:"Build and share dashboards of the web console."`
	Trace      datacmd.TraceCmd      `cmd:"" role:"viewer" help:"Trace messages, and explain why data is missing."`
	Sensor     datacmd.SensorCmd     `cmd:"" help:"List sensors, and suggest their types and intervals."`
	Rule       datacmd.RuleCmd       `cmd:"" help:"Manage alert rules."`
	Alert      alertcmd.AlertCmd     `cmd:"" help:"List, follow and acknowledge alerts."`
	Notify     notifycmd.NotifyCmd   `cmd:"" help:"Send alerts to mail, Slack, Alertmanager and webhooks."`
	Anomalies  datacmd.AnomaliesCmd  `cmd:"" help:"Tune the detection of anomalies."`
	Detect     datacmd.DetectCmd     `cmd:"" help:"Find anomalies in a file, without a cluster."`
	Forecast   datacmd.ForecastCmd   `cmd:"" role:"viewer" help:"Forecast a device or a file; estimate time to a threshold."`
	Peers      datacmd.PeersCmd      `cmd:"" help:"Compare devices that should behave alike."`
	Model      modelcmd.ModelCmd     `cmd:"" help:"Train detectors; upload, try and assign ONNX models."`
	Mapping    datacmd.MappingCmd    `cmd:"" help:"Manage rules that convert payloads to telemetry."`
	Quarantine datacmd.QuarantineCmd `cmd:"" help:"List, replay or drop invalid messages."`
	Deadletter datacmd.DeadletterCmd `cmd:"" help:"List, replay or drop rows that the database rejected."`

	Device   devicecmd.DeviceCmd   `cmd:"" section:"Devices and MQTT" help:"Add devices; manage their attributes and credentials."`
	Group    devicecmd.GroupCmd    `cmd:"" help:"Manage device groups."`
	Template devicecmd.TemplateCmd `cmd:"" help:"Manage provisioning templates."`
	Claim    devicecmd.ClaimCmd    `cmd:"" help:"Manage claim credentials for provisioning."`
	Gateway  edgecmd.EdgeCmd       `cmd:"" help:"Enroll, monitor and configure edge gateways."`
	AWS      devicecmd.AWSCmd      `cmd:"" name:"aws" help:"Migrate devices from AWS IoT Core."`

	Shadow   controlcmd.ShadowCmd   `cmd:"" help:"Manage device shadows (digital twins)."`
	Command  controlcmd.CommandCmd  `cmd:"" help:"Send commands to devices and show the results."`
	Job      controlcmd.JobCmd      `cmd:"" help:"Run jobs on many devices."`
	Firmware controlcmd.FirmwareCmd `cmd:"" help:"Manage signed firmware and OTA rollouts."`
	Clients  controlcmd.ClientsCmd  `cmd:"" help:"Inspect or disconnect MQTT clients."`
	Retained controlcmd.RetainedCmd `cmd:"" help:"List or delete retained MQTT messages."`
	Sub      controlcmd.SubCmd      `cmd:"" role:"admin" instead:"subscribe,watch" help:"Watch the raw messages of MQTT topics, and their outcome."`
	Pub      controlcmd.PubCmd      `cmd:"" role:"admin" instead:"publish" help:"Publish a test message on an MQTT topic."`

	Token  securitycmd.TokenCmd  `cmd:"" section:"Security, storage and tools" help:"Manage API tokens and their roles (RBAC)."`
	User   securitycmd.UserCmd   `cmd:"" help:"End the logins of users of the identity provider."`
	Policy securitycmd.PolicyCmd `cmd:"" help:"Manage and test MQTT access policies (ACLs)."`
	Cert   securitycmd.CertCmd   `cmd:"" help:"Create node certificates; manage and rotate the built-in CA."`
	CA     securitycmd.CACmd     `cmd:"" name:"ca" help:"Manage CAs trusted for device mTLS."`
	Audit  securitycmd.AuditCmd  `cmd:"" help:"List, export or verify the audit log."`

	Backup    storagecmd.BackupCmd    `cmd:"" help:"Create, verify and restore cluster backups."`
	Archive   storagecmd.ArchiveCmd   `cmd:"" help:"Restore readings from an archive."`
	Retention storagecmd.RetentionCmd `cmd:"" help:"Manage retention by sensor or group, with hourly rollups."`
	Database  storagecmd.DatabaseCmd  `cmd:"" help:"Move to PostgreSQL or TimescaleDB; migrate its schema."`
	WAL       storagecmd.WALCmd       `cmd:"" name:"wal" help:"Inspect the write-ahead log of a stopped node."`

	Bench      toolcmd.BenchCmd      `cmd:"" help:"Run benchmarks and plan capacity."`
	Completion cmdline.CompletionCmd `cmd:"" help:"Print a completion script for bash, zsh or fish."`
	Help       cmdline.HelpCmd       `cmd:"" help:"Show help for a command."`
	Version    toolcmd.VersionCmd    `cmd:"" help:"Print the version."`
}

// grammar has only the command that args begin with, if there is one: to read the flags of all takes kong longer than most commands run.
func grammar(args []string) any {
	all := reflect.TypeFor[Commands]()
	for f := range all.Fields() {
		if _, command := f.Tag.Lookup("cmd"); command && f.Name != "Help" && len(args) > 0 && strings.EqualFold(f.Name, strings.ReplaceAll(args[0], "-", "")) {
			return reflect.New(reflect.StructOf([]reflect.StructField{all.Field(0), f})).Interface()
		}
	}
	return &Commands{}
}
