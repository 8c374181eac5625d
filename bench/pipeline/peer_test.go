package pipeline

import (
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/child"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// Mosquitto queues without dropping, and saves its queue as often as it can.
const mosquittoConfig = `listener %d 127.0.0.1
user %s
allow_anonymous true
max_queued_messages 2000000
max_inflight_messages 0
persistence true
persistence_location %s/
autosave_interval 1
log_type error
log_type subscribe
`

// Telegraf keeps its session, and acknowledges a message only after it is written.
const telegrafConfig = `[agent]
metric_batch_size = 5000
metric_buffer_limit = 100000
flush_interval = "1s"
omit_hostname = true

[[inputs.mqtt_consumer]]
servers = ["tcp://127.0.0.1:%d"]
topics = ["devices/+/telemetry"]
qos = 1
persistent_session = true
client_id = "telegraf"
max_undelivered_messages = 20000
topic_tag = ""
name_override = "telemetry"
data_format = "json"
tag_keys = ["device_id"]
json_string_fields = ["metadata_firmware_version"]
json_time_key = "timestamp"
json_time_format = "2006-01-02T15:04:05Z07:00"

[[outputs.postgresql]]
connection = %q
timestamp_column_type = "timestamp with time zone"
`

const wideTable = `create table telemetry (time timestamptz not null, device_id text, sensors_temperature float8, sensors_humidity float8,
		sensors_pressure float8, sensors_battery float8, metadata_firmware_version text, metadata_signal_strength float8);
	select from create_hypertable('telemetry', by_range('time', interval '1 day'));
	create index on telemetry (device_id, time desc);
	alter table telemetry set (timescaledb.compress, timescaledb.compress_segmentby = 'device_id', timescaledb.compress_orderby = 'time')`

// startPeer runs Mosquitto and Telegraf, which writes one wide row per message.
func startPeer(t *testing.T, db *database) *pipeline {
	db.exec(wideTable)
	dir := t.TempDir()
	port, err := devcluster.FreePorts(1)
	must(t, err)
	self, err := user.Current()
	must(t, err)
	broker := startProcess(t, dir, "mosquitto", "-c", fmt.Sprintf(mosquittoConfig, port, self.Username, dir))
	writer := startProcess(t, dir, "telegraf", "--config", fmt.Sprintf(telegrafConfig, port, db.url))
	testenv.Eventually(t, "Telegraf has subscribed", func() bool {
		log, _ := os.ReadFile(broker.log)
		return strings.Contains(string(log), "devices/+/telemetry")
	})
	return &pipeline{
		brokers:   []string{fmt.Sprint("127.0.0.1:", port)},
		pids:      []int{broker.cmd.Process.Pid, writer.cmd.Process.Pid},
		messages:  "telemetry",
		fleetHour: "select avg(sensors_temperature) from telemetry where time > now() - interval '1 hour'",
		faults:    []fault{{"broker", broker.crash}, {"writer", writer.crash}},
	}
}

type process struct {
	args []string
	log  string
	cmd  *exec.Cmd
}

func startProcess(t *testing.T, dir, program, flag, config string) *process {
	file := filepath.Join(dir, program+".conf")
	must(t, os.WriteFile(file, []byte(config), 0o600))
	p := &process{args: []string{program, flag, file}, log: filepath.Join(dir, program+".log")}
	must(t, p.start())
	t.Cleanup(p.kill)
	return p
}

func (p *process) start() error {
	log, err := os.Create(p.log)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	p.cmd = exec.Command(p.args[0], p.args[1:]...)
	p.cmd.Stdout = log
	p.cmd.Stderr = log
	p.cmd.SysProcAttr = child.Attributes()
	return p.cmd.Start()
}

func (p *process) kill() {
	if p.cmd.Process != nil {
		_ = p.cmd.Process.Kill()
		_ = p.cmd.Wait()
	}
}

func (p *process) crash() error {
	p.kill()
	time.Sleep(downtime)
	return p.start()
}
