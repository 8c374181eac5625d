package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/eclipse/paho.golang/paho"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sluice-iot/sluice/internal/dev/devedge"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// answerInput is a way in.
type answerInput struct {
	name string
	// code lists the packages that turn its data into publishes.
	code []string
	send func(r *answerRig, device string)
}

func (in *answerInput) device() string { return "way-" + in.name }

var answerInputs = []answerInput{
	{"http", []string{"internal/protocol/httpingest", "broker/ingest", "internal/features/publish"}, func(r *answerRig, device string) {
		post(r.t, r.node, strings.Join(r.messages(device), "\n"))
	}},
	{"export", nil, func(r *answerRig, device string) {
		exported := r.get("/api/v1/export?devices=way-http&include=text,bad&attributes=")
		r.importFile("copy.csv", strings.ReplaceAll(exported, "way-http,", device+","))
	}},
	{"parquet", nil, func(r *answerRig, device string) {
		r.importFile("copy.parquet", r.get("/api/v1/export?devices=way-http&include=text,bad&attributes=&format=parquet"), "--device-id", device)
	}},
	{"mqtt", []string{"broker"}, func(r *answerRig, device string) {
		r.publish("devices/"+device+"/telemetry", r.messages(device))
	}},
	{"mapping", []string{"telemetry/mapping"}, func(r *answerRig, device string) {
		r.sluice(`rules: [{topic: "plant/{device}", time: timestamp, all: sensors}]`, "mapping set plant --rules -")
		r.publish("plant/"+device, r.messages(device))
	}},
	{"recording", []string{"internal/features/importer/mapped.go"}, func(r *answerRig, device string) {
		r.sluice(`rules: [{topic: "recorded/{device}", time: timestamp, all: sensors}]`, "mapping set recorded --rules -")
		file := "time,topic,payload\n"
		for i, message := range r.messages(device) {
			file += fmt.Sprintf("%d,recorded/%s,\"%s\"\n", r.time(i).Unix(), device, strings.ReplaceAll(message, `"`, `""`))
		}
		r.importFile("recording.csv", file, "--mapped")
	}},
	{"backlog", nil, func(r *answerRig, device string) { // the device reports its present state first
		messages := r.messages(device)
		live := len(messages) * 2 / 3
		post(r.t, r.node, strings.Join(slices.Concat(messages[:2], messages[live:], messages[2:live]), "\n"))
	}},
	{"edge", []string{"internal/edge/local", "internal/edge/queue", "internal/features/sites"}, func(r *answerRig, device string) {
		site := startEdge(r.t, r.cluster, "way", "")
		site.publish("devices/"+device+"/telemetry", r.messages(device)...)
		site.await(devedge.Drained)
	}},
	{"coap", []string{"internal/features/coap"}, func(r *answerRig, device string) {
		for part := range slices.Chunk(r.messages(device), 48) {
			url := "coap://" + r.node.CoAP + "/devices/" + device + "/telemetry"
			wants(r.t, "CoAP", coapPost(r.t, url, "["+strings.Join(part, ",")+"]", "-b", "1024"), "c:2.04")
		}
	}},
	{"kafka", []string{"internal/features/connectors"}, (*answerRig).sendThroughKafka},
	{"wide", nil, func(r *answerRig, device string) {
		file := "time"
		for _, s := range r.sensors {
			file += "," + s.name
		}
		for i := range r.sensors[0].length() {
			file += fmt.Sprint("\n", r.time(i).Unix())
			for _, s := range r.sensors {
				value, _ := s.sent(i)
				file += "," + cellOf(value)
			}
		}
		r.importFile("wide.csv", file+"\n", "--device-id", device)
	}},
	{"long", nil, func(r *answerRig, device string) { r.importFile("long.csv", r.longFile(), "--device-id", device) }},
	{"influx", nil, func(r *answerRig, device string) {
		var lines strings.Builder
		r.eachReading(func(step int, name string, value any) {
			if _, isText := value.(string); isText || value == nil {
				value = fmt.Sprintf("%q", cellOf(value))
			}
			fmt.Fprintf(&lines, "%s,device=%s value=%v %d\n", name, device, value, r.time(step).Unix())
		})
		if status, body := r.request(http.MethodPost, "/write?precision=s", lines.String()); status != http.StatusNoContent {
			r.t.Errorf("write line protocol: %d %s", status, body)
		}
	}},
	{"python", nil, func(r *answerRig, device string) {
		const program = `import io, sys, pandas as pd, sluice
frame = pd.read_csv(io.StringIO(sys.argv[2]), dtype={"value": str})
number = pd.to_numeric(frame["value"], errors="coerce")
frame = frame.assign(time=pd.to_datetime(frame["time"], unit="s", utc=True), text=frame["value"].where(number.isna()), value=number)
sluice.Client().write(frame, device=sys.argv[1])`
		runIn(r.t, ".", []string{pythonSource, "SLUICE_API=" + r.node.URL()}, pythonOfExamples(r.t), "-c", program, device, r.longFile())
	}},
}

func (r *answerRig) sendThroughKafka(device string) {
	kafka, err := kfake.NewCluster(kfake.SeedTopics(1, "in"))
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(kafka.Close)
	producer, err := kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()...), kgo.DefaultProduceTopic("in"))
	if err != nil {
		r.t.Fatal(err)
	}
	defer producer.Close()
	var records []*kgo.Record
	for _, message := range r.messages(device) {
		records = append(records, kgo.StringRecord(message))
	}
	if err := producer.ProduceSync(r.t.Context(), records...).FirstErr(); err != nil {
		r.t.Fatal(err)
	}
	r.sluice("", "feed source set kafka --topic in --kafka", kafka.ListenAddrs()[0])
	last := r.sensors[0].length() - 1
	testenv.Eventually(r.t, "the source has stored the last record", func() bool {
		_, body := r.request(http.MethodGet, "/api/v1/devices/"+device+"/readings?"+r.period(last, last+1), "")
		return strings.Contains(body, r.sensors[0].name)
	})
}

func cellOf(value any) string {
	switch value {
	case nil:
		return "null"
	case noReading{}:
		return ""
	}
	return fmt.Sprint(value)
}

func (r *answerRig) eachReading(visit func(step int, name string, value any)) {
	for i := range r.sensors[0].length() {
		for _, s := range r.sensors {
			if value, _ := s.sent(i); value != (noReading{}) {
				visit(i, s.name, value)
			}
		}
	}
}

func (r *answerRig) messages(device string) (messages []string) {
	values := make([]map[string]any, r.sensors[0].length())
	r.eachReading(func(step int, name string, value any) {
		if values[step] == nil {
			values[step] = map[string]any{}
		}
		values[step][name] = value
	})
	for i := range values {
		text, _ := json.Marshal(map[string]any{"device_id": device, "timestamp": r.time(i).Unix(), "sensors": values[i]})
		messages = append(messages, string(text))
	}
	return messages
}

func (r *answerRig) longFile() string {
	var file strings.Builder
	file.WriteString("time,sensor,value\n")
	r.eachReading(func(step int, name string, value any) {
		fmt.Fprintf(&file, "%d,%s,%s\n", r.time(step).Unix(), name, cellOf(value))
	})
	return file.String()
}

func (r *answerRig) importFile(name, content string, flags ...string) {
	path := filepath.Join(r.t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		r.t.Fatal(err)
	}
	r.sluice("", append([]string{"import", path}, flags...)...)
}

func (r *answerRig) publish(topic string, messages []string) {
	c := dialMQTT(r.t, r.node, mqttOptions{id: strings.ReplaceAll(topic, "/", "-"), clean: true, brief: true})
	for _, m := range messages {
		if _, err := c.Publish(r.t.Context(), &paho.Publish{Topic: topic, QoS: 1, Payload: []byte(m)}); err != nil {
			r.t.Fatalf("publish on %s: %v", topic, err)
		}
	}
}

func (r *answerRig) request(method, path, body string) (status int, response string) {
	r.t.Helper()
	req, err := http.NewRequestWithContext(r.t.Context(), method, r.node.URL()+path, strings.NewReader(body))
	if err != nil {
		r.t.Fatal(err)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		r.t.Fatal(err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		r.t.Fatal(err)
	}
	return res.StatusCode, string(text)
}

func (r *answerRig) get(path string) string {
	r.t.Helper()
	status, body := r.request(http.MethodGet, path, "")
	if status != http.StatusOK {
		r.t.Fatalf("GET %s: %d %s", path, status, body)
	}
	return body
}
