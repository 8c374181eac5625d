package simcluster_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/testing/simcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/telemetry"
)

func onCluster(t *testing.T, scenario func(*testing.T, *simcluster.Cluster)) {
	testenv.Long(t)
	simcluster.Run(t, simcluster.Config{Nodes: 3, Shards: 2, Seed: 1}, scenario)
}

// post sends telemetry, and returns the response.
func post(t *testing.T, c *simcluster.Cluster, body string) string {
	t.Helper()
	resp, err := c.HTTP().Post(c.Nodes()[0].URL()+"/api/v1/telemetry", "application/x-ndjson", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != 200 {
		t.Fatalf("status %d: %s, %v", resp.StatusCode, text, err)
	}
	return string(text)
}

func TestEveryReaderReturnsTextsOfAnyVariety(t *testing.T) {
	onCluster(t, func(t *testing.T, c *simcluster.Cluster) {
		c.Must("a consumer is created", func() error {
			return c.AskAny(func(ctx context.Context, cl *client.Client) error {
				return cl.CreateFeedConsumer(ctx, "erp", "earliest")
			})
		})
		var want []string
		var body strings.Builder
		for i := range 3000 {
			want = append(want, fmt.Sprintf("P-%04d", i*7919%3000))
			fmt.Fprintf(&body, `{"device_id":"press","timestamp":%d,"sensors":{"torque":%d,"part_id":%q}}`+"\n", 947_000_000+i, i, want[i])
		}
		if response := post(t, c, body.String()); strings.Contains(response, "reason") {
			t.Errorf("response: %.300s", response)
		}
		check := func() {
			for name, read := range textReaders {
				c.Must(name+" has all texts in order", func() error {
					return c.Nodes()[1].Ask(func(ctx context.Context, cl *client.Client) error {
						text, err := read(ctx, cl)
						if got := regexp.MustCompile(`P-\d{4}`).FindAllString(text, -1); err != nil || !slices.Equal(got, want) {
							return errors.Join(fmt.Errorf("%d texts", len(got)), err)
						}
						return nil
					})
				})
			}
		}
		check()
		for _, n := range c.Nodes() {
			time.Sleep(5 * time.Second) // of simulated time, which includes a flush
			n.Crash()
			n.Start()
			c.Must("the node is ready", n.Ready)
		}
		check()
	})
}

var textQuery = client.ReadingsQuery{Device: "press", Devices: []string{"press"}, Sensor: "part_id", Include: telemetry.QualityText, Page: 700}

var textReaders = map[string]func(context.Context, *client.Client) (string, error){
	"the query": func(ctx context.Context, cl *client.Client) (string, error) {
		var out strings.Builder
		_, err := cl.ReadingsCSV(ctx, textQuery, &out)
		return out.String(), err
	},
	"the export": func(ctx context.Context, cl *client.Client) (string, error) {
		file, err := cl.Export(ctx, client.ExportQuery{ReadingsQuery: textQuery, Attributes: []string{}})
		if err != nil {
			return "", err
		}
		defer file.Close()
		text, err := io.ReadAll(file)
		return string(text), err
	},
	"the feed": func(ctx context.Context, cl *client.Client) (string, error) {
		var records []v1.FeedRecord
		for page := (v1.FeedPage{More: true}); page.More; {
			var err error
			if page, err = cl.ReadFeed(ctx, "erp", client.FeedQuery{Cursor: page.Cursor}); err != nil {
				return "", err
			}
			records = append(records, page.Records...)
		}
		text, err := json.Marshal(records)
		return string(text), err
	},
}

func TestSenderAndOperatorAreToldOfALostValue(t *testing.T) {
	onCluster(t, func(t *testing.T, c *simcluster.Cluster) {
		// told returns the alarm and the causes of a device.
		told := func(device string) (found []string) {
			c.Must("the cluster answers", func() error {
				return c.Nodes()[1].Ask(func(ctx context.Context, cl *client.Client) error {
					status, err := cl.Status(ctx)
					diagnosis, diagnosisErr := cl.Diagnose(ctx, device)
					found = nil
					for _, a := range status.AlarmDetails {
						if a.Code == alarm.ValuesLost && strings.Contains(a.Text, device) {
							found = append(found, string(a.Code))
						}
					}
					for _, r := range diagnosis.Reasons {
						found = append(found, string(r.Cause))
					}
					return errors.Join(err, diagnosisErr)
				})
			})
			return found
		}
		for _, m := range []struct{ device, values, warning, want string }{
			{"numbered", `"seq":1,"sensors":{"v":1}`, "is not stored", "ignored_key"},
			{"gate", `"sensors":{"eui":9007199254740993}`, "is rounded", "values_lost value_lost"},
			{"firmware", `"temp":1,"metadata":{"version":"2.1"}`, "is not stored", "values_lost value_lost"},
		} {
			if response := post(t, c, fmt.Sprintf(`{"device_id":%q,%s}`, m.device, m.values)); !strings.Contains(response, m.warning) {
				t.Errorf("%s: the response %s lacks %q", m.device, response, m.warning)
			}
			time.Sleep(30 * time.Second) // of simulated time, in which nodes report their alarms
			if got := strings.Join(told(m.device), " "); got != m.want {
				t.Errorf("%s: the operator gets %q, want %q", m.device, got, m.want)
			}
		}
	})
}

func TestSettingsAboveHalfASegmentAreRefusedWithTheCause(t *testing.T) {
	onCluster(t, func(t *testing.T, c *simcluster.Cluster) { // its segments have 1 MiB
		spec, _ := json.Marshal("# " + strings.Repeat("x", 60_000) + "\ndry_run: true\nrules: [{allow: publish, topics: a}]\n")
		apply := func(n *simcluster.Node, policies int) error {
			req := v1.ApplyRequest{Confirm: true}
			for i := range policies {
				req.Settings = append(req.Settings, v1.Setting{SettingID: v1.SettingID{Kind: "policy", Name: fmt.Sprint("p", i)}, Spec: spec})
			}
			return n.Ask(func(ctx context.Context, cl *client.Client) error {
				_, err := cl.Apply(ctx, req)
				return err
			})
		}
		for _, n := range c.Nodes() {
			if err := apply(n, 12); !errors.Is(err, v1.ErrInvalid) || !strings.Contains(err.Error(), "wal.segment_mib") {
				t.Errorf("%s: got %v, want a refusal that names wal.segment_mib", n.ID(), err)
			}
		}
		if err := apply(c.Nodes()[0], 8); err != nil {
			t.Errorf("a change that fits: %v", err)
		}
	})
}
