package fleetcheck

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench/mqtt"
	"github.com/sluice-iot/sluice/bench/reference"
	"github.com/sluice-iot/sluice/internal/dev/simulate"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// setupScript creates the objects that the console shows.
const setupScript = `
xargs "$BINARY" device retire --reason sold < retired
sluice job create service --where 'attributes.model = "pump"' --document '{"operation":"service"}' --rate 60
sluice gateway create plant --devices 'plant-*'
sluice notify set slack night-shift --to https://hooks.slack.com/services/KEY
sluice rule set tamper 'tamper > 0'
sluice group add training freezer-1
sluice model train cold --group training --from 2026-01-22 --to 2026-01-24
sluice group add scored sim-00000
sluice model assign cold --group scored
curl -fsS http://127.0.0.1:8080/api/v1/telemetry -d '{"device_id":"sim-00001","sensors":{"tamper":1,"refused":7}}
{"device_id":"sim-00001","timestamp":"yesterday","sensors":{"power":1}}'
`

func retired(d *reference.Device) bool { return d.Retired }

// prepare returns when the effects of setupScript are visible.
func (c *cluster) prepare(t *testing.T, f reference.Fleet) {
	if c.database != "" {
		conn, err := pgx.Connect(t.Context(), c.database)
		must(t, err)
		defer conn.Close(t.Context())
		testenv.Eventually(t, "a constraint that causes a dead letter", func() error {
			_, err := conn.Exec(t.Context(), "alter table telemetry add constraint no_refused check (sensor <> 'refused') not valid")
			return err
		}, timeout)
	}
	must(t, os.WriteFile(filepath.Join(c.dir, "retired"), []byte(strings.Join(f.Where(retired).IDs(), "\n")), 0o600))
	_, err := c.shell(t.Context(), setupScript)
	must(t, err)
	_, err = c.api.PutDashboard(t.Context(), "Demo", v1.DashboardRequest{Panels: simulate.DemoPanels(), Variables: []string{"site"}})
	must(t, err)
	c.connect(t, "sim-00001")
	c.ids["ANOMALY"] = c.awaitMatch(t, "/alerts?device=sim-00001&rule=tamper", `href="/alerts/([^"?]+)`)
	c.ids["QUARANTINED"] = c.awaitMatch(t, "/quarantine", `href="/quarantine/([^"?]+)`)
	if c.database != "" {
		c.ids["LETTER"] = c.awaitMatch(t, "/deadletters", `href="/deadletters/([^"?]+)`)
	}
	c.awaitMatch(t, "/jobs", ` of ([1-9])`)
	c.awaitScore(t, *f.Only("sim-00000")[0])
}

// awaitScore sends additional readings, because a device of a large fleet reports rarely.
func (c *cluster) awaitScore(t *testing.T, d reference.Device) {
	d.Live = d.Live[:1] // without the battery, by which live messages are counted
	testenv.Eventually(t, "an output of the model", func() error {
		_, err := c.api.Publish(t.Context(), d.AppendLive(nil, time.Now()), "")
		must(t, err)
		device, err := c.api.Device(t.Context(), d.ID)
		if err != nil {
			return err
		}
		return testenv.Expect(len(device.Outputs) > 0)
	}, timeout)
}

func (c *cluster) connect(t *testing.T, id string) {
	conn, err := net.Dial("tcp", c.Nodes()[0].MQTT)
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	_, err = mqtt.V311.Request(conn, mqtt.V311.Connect(mqtt.Options{ClientID: id}), mqtt.Connack)
	must(t, err)
}

// awaitMatch returns the first group of a pattern as soon as a page matches it.
func (c *cluster) awaitMatch(t *testing.T, path, pattern string) string {
	var match []string
	testenv.Eventually(t, pattern+" on "+path, func() bool {
		page, _ := c.page(t.Context(), path)
		match = regexp.MustCompile(pattern).FindStringSubmatch(page)
		return match != nil
	}, timeout)
	return match[1]
}
