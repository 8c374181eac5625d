package e2e

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"

	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/features/firmware/hawkbit"
	"github.com/sluice-iot/sluice/internal/lib/tcp"
	"github.com/sluice-iot/sluice/internal/testing/otafleet"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestFirmwareClients(t *testing.T) { testcluster.Simulate(t, testFirmwareClients) }

func testFirmwareClients(t *testing.T) {
	u := startUpdating(t, func(o *devcluster.Options) { o.Nodes, o.Shards = 1, 2 })
	succeeds(t, u.first, "device", "logins", "required", "--force")
	for name, test := range map[string]func(*testing.T){"Zephyr": u.zephyr, "RAUC": u.rauc, "Assignment": u.assignment} {
		t.Run(name, func(t *testing.T) { t.Parallel(); test(t) })
	}
}

func (u *updating) deviceToken(t *testing.T, id string) string {
	var made struct{ Token string }
	json.Unmarshal([]byte(succeeds(t, u.first, "device", "register", id, "--token", "--json")), &made)
	return made.Token
}

// controller is a hawkBit client that sends all its requests on one connection.
type controller struct {
	t                         *testing.T
	conn                      net.Conn
	in                        *bufio.Reader
	base, header, model, runs string
}

func (u *updating) controller(t *testing.T, id, model, header string) *controller {
	header += "Authorization: TargetToken " + u.deviceToken(t, id) + "\r\n"
	conn, err := tcp.Dial(t.Context(), nil, u.first.HTTP)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return &controller{t: t, conn: conn, in: bufio.NewReader(conn), base: "/DEFAULT/controller/v1/" + id, header: header, model: model, runs: "1"}
}

// do demands what Zephyr does: status 200, a Content-Length, and JSON that fits its buffer of 1,100 bytes.
func (c *controller) do(method, target, body string, answer any) []byte {
	c.t.Helper()
	c.conn.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprintf(c.conn, "%s %s HTTP/1.1\r\nHost: %s\r\n%sContent-Length: %d\r\n\r\n%s", method, target, c.conn.RemoteAddr(), c.header, len(body), body)
	res, err := http.ReadResponse(c.in, nil)
	if err != nil {
		c.t.Fatalf("%s %s: %v", method, target, err)
	}
	got, _ := io.ReadAll(res.Body)
	if res.StatusCode != 200 || res.ContentLength != int64(len(got)) || answer != nil && (len(got) >= 1100 || json.Unmarshal(got, answer) != nil) {
		c.t.Fatalf("%s %s: %d, Content-Length %d, %d bytes: %.1200s", method, target, res.StatusCode, res.ContentLength, len(got), got)
	}
	return got
}

// poll sends the attributes if they are requested, and returns the action that is offered.
func (c *controller) poll() (asked bool, action string) {
	c.t.Helper()
	var base hawkbit.Base
	c.do("GET", c.base, "", &base)
	if _, asked = base.Links["configData"]; asked {
		c.do("PUT", c.base+"/configData", fmt.Sprintf(`{"mode":"merge","data":{"model":%q,"firmware_version":%q}}`, c.model, c.runs), nil)
	}
	if link, ok := base.Links["deploymentBase"]; ok {
		action = path.Base(link.Href)
	}
	return asked, action
}

func (c *controller) deployment() (action string, chunk hawkbit.Chunk) {
	c.t.Helper()
	testenv.Eventually(c.t, "an update is offered", func() bool { _, action = c.poll(); return action != "" })
	var d hawkbit.DeploymentBase
	c.do("GET", c.base+"/deploymentBase/"+action, "", &d)
	if id, err := strconv.ParseInt(d.ID, 10, 32); err != nil || id <= 0 || len(d.Deployment.Chunks) != 1 || len(d.Deployment.Chunks[0].Artifacts) != 1 {
		c.t.Fatalf("deployment %+v", d)
	}
	return action, d.Deployment.Chunks[0]
}

func (c *controller) succeed(action string) {
	c.t.Helper()
	c.do("POST", c.base+"/deploymentBase/"+action+"/feedback", `{"status":{"execution":"closed","result":{"finished":"success"}}}`, nil)
}

func (u *updating) uploadAs(t *testing.T, model, version, name string) []byte {
	_, content := otafleet.Image(u.key, model, version, otafleet.Good, 5000)
	file := filepath.Join(t.TempDir(), name)
	os.WriteFile(file, content, 0o600)
	succeeds(t, u.first, "firmware", "upload", model, version, file, "--key", u.keyFile)
	return content
}

func (u *updating) zephyr(t *testing.T) {
	c := u.controller(t, "nrf52840dk_nrf52840-"+strings.Repeat("ab", 16), "nrf", "")
	c.poll()
	content := u.uploadAs(t, "nrf", "2", strings.Repeat("n", 110)+".signed.bin")
	succeeds(t, u.first, "firmware", "rollout", "start", "nrf", "2", "--stages", "all", "--watch", "1s")
	action, chunk := c.deployment()
	file := chunk.Artifacts[0]
	link := file.Links["download-http"].Href
	at := strings.Index(link, "/DEFAULT/controller/v1")
	if chunk.Part != "bApp" || at < 0 || len(link[at:]) > 199 || len(file.Links) != 1 {
		t.Fatalf("Zephyr rejects %+v", chunk)
	}
	if got := c.do("GET", link[at:], "", nil); !bytes.Equal(got, content) || file.Hashes["sha256"] != fmt.Sprintf("%x", sha256.Sum256(got)) {
		t.Fatalf("downloaded %d bytes that are not the image", len(got))
	}
	// It polls again at once for as long as attributes are requested. That has to end even if the version is still the old one.
	c.succeed(action)
	for round := 0; ; round++ {
		if asked, _ := c.poll(); !asked {
			break
		} else if round == 10 {
			t.Fatal("the client is kept in a loop")
		}
	}
	c.runs = "2"
	if asked, _ := c.poll(); !asked {
		t.Fatal("the next poll does not request the version")
	}
	reaches(t, u.first, "nrf-2", rolloutspec.Completed)
}

// rauc reports success before its restart, and sends attributes only on request.
func (u *updating) rauc(t *testing.T) {
	c := u.controller(t, "panel-1", "panel", "User-Agent: rauc-hawkbit-updater\r\n")
	c.poll()
	content := u.uploadAs(t, "panel", "2", "panel.raucb")
	succeeds(t, u.first, "firmware", "rollout", "start", "panel", "2", "--stages", "all", "--watch", "1s")
	action, chunk := c.deployment()
	link := chunk.Artifacts[0].Links["download"].Href
	if status, got := fetchFirmware(t, link, "Range", "bytes=100-"); chunk.Part != "os" || status != 206 || !bytes.Equal(got, content[100:]) {
		t.Fatalf("part %s; a resumed download without credentials: %d, %d bytes", chunk.Part, status, len(got))
	}
	if status, _ := fetchFirmware(t, strings.Replace(link, "panel-1", "panel-2", 1)); status != 403 {
		t.Errorf("the link under the name of another device: %d", status)
	}
	c.succeed(action)
	for i, version := range []string{"1", "1", "2"} {
		c.runs = version
		if asked, _ := c.poll(); !asked {
			t.Fatalf("poll %d after the update does not request the version", i+1)
		}
	}
	for range 2 {
		if asked, _ := c.poll(); asked {
			t.Error("the confirmed version is requested again")
		}
	}
	reaches(t, u.first, "panel-2", rolloutspec.Completed)
}

// requester logs in, and returns a function that publishes a request and gives the payload of the answer.
func (u *updating) requester(t *testing.T, id string) func(topic, payload string) string {
	token := u.deviceToken(t, id)
	nc, err := tcp.Dial(t.Context(), nil, u.first.MQTT)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	(&packets.Connect{ProtocolName: "MQTT", ProtocolVersion: 5, ClientID: id, CleanStart: true, PasswordFlag: true, Password: []byte(token), Properties: &packets.Properties{}}).WriteTo(nc)
	in := bufio.NewReader(nc)
	if p, err := packets.ReadPacket(in); err != nil || p.Content.(*packets.Connack).ReasonCode != 0 {
		t.Fatalf("login of %s: %v, %v", id, p, err)
	}
	return func(topic, payload string) string {
		t.Helper()
		(&packets.Publish{Topic: "$aws/things/" + topic, QoS: 1, PacketID: 1, Payload: []byte(payload), Properties: &packets.Properties{}}).WriteTo(nc)
		answer, acked := "", false
		for answer == "" || !acked {
			nc.SetReadDeadline(time.Now().Add(time.Minute))
			p, err := packets.ReadPacket(in)
			if err != nil {
				t.Fatalf("%s: %v", topic, err)
			}
			switch p := p.Content.(type) {
			case *packets.Publish:
				answer = string(p.Payload)
			case *packets.Puback:
				if acked = true; p.ReasonCode >= 0x80 {
					return "not authorized"
				}
			}
		}
		return answer
	}
}

func (u *updating) assignment(t *testing.T) {
	policy := filepath.Join(t.TempDir(), "gateway.yaml")
	os.WriteFile(policy, []byte(`rules: [{for: {identity: gw-1}, allow: [publish, subscribe], topics: ["$aws/things/lock-1/#"]}]`), 0o600)
	succeeds(t, u.first, "policy", "set", "gateway", policy)
	lock, other, gateway := u.requester(t, "lock-1"), u.requester(t, "lock-2"), u.requester(t, "gw-1")
	if _, err := clientOf(t, u.first).Publish(t.Context(), []byte(`{"device_id":"lock-1","sensors":{"v":1},"metadata":{"model":"lock","firmware_version":"1"}}`), ""); err != nil {
		t.Fatal(err)
	}
	streams := map[string]string{}
	for _, version := range []string{"1", "2", "3"} {
		u.upload(t, "lock", version, otafleet.Good, 1000+len(streams))
		streams[version] = u.artefact(t, "lock", version).Stream
	}
	gets := func(ask func(string, string) string, thing, version string) bool {
		base := thing + "/streams/" + streams[version]
		return strings.Contains(ask(base+"/get/json", `{"f":0,"l":256,"n":1}`), `"p":`) || strings.Contains(ask(base+"/describe/json", `{}`), `"z":`)
	}
	nextLink := func(version string) string {
		var job struct {
			Execution struct{ JobDocument struct{ URL, Version string } }
		}
		testenv.Eventually(t, "the device has a job for version "+version, func() bool {
			json.Unmarshal([]byte(lock("lock-1/jobs/start-next", "{}")), &job)
			return job.Execution.JobDocument.Version == version
		})
		return job.Execution.JobDocument.URL
	}
	status := func(link string) int { status, _ := fetchFirmware(t, link); return status }
	if gets(lock, "lock-1", "2") {
		t.Error("a device without a job gets firmware")
	}

	succeeds(t, u.first, "firmware", "rollout", "start", "lock", "2", "--device", "lock-1", "--stages", "all")
	link := nextLink("2")
	for name, c := range map[string][2]bool{
		"the device":                    {gets(lock, "lock-1", "2"), true},
		"its gateway":                   {gets(gateway, "lock-1", "2"), true},
		"its link":                      {status(link) == 200, true},
		"an operator's link":            {status(u.artefact(t, "lock", "3").URL) == 200, true},
		"the device, another version":   {gets(lock, "lock-1", "3"), false},
		"another device":                {gets(other, "lock-2", "2"), false},
		"another device, on its topics": {gets(other, "lock-1", "2"), false},
		"its link, another version":     {status(strings.Replace(link, "/lock/2/", "/lock/3/", 1)) != 403, false},
	} {
		if c[0] != c[1] {
			t.Errorf("%s: served = %v", name, c[0])
		}
	}

	lock("lock-1/jobs/lock-2/update", `{"status":"IN_PROGRESS"}`)
	if _, err := clientOf(t, u.first).Publish(t.Context(), []byte(`{"device_id":"lock-1","sensors":{"v":1},"metadata":{"firmware_version":"2"}}`), ""); err != nil {
		t.Fatal(err)
	}
	succeeds(t, u.first, "firmware", "rollout", "rollback", "lock-2")
	back := nextLink("1")
	if status(back) != 200 || !gets(lock, "lock-1", "1") || gets(other, "lock-2", "1") {
		t.Error("the rollback image is not served to exactly the device that goes back")
	}

	succeeds(t, u.first, "job", "create", "manual", "--device", "lock-2", "--document", `{"url":"${sluice:firmware-url:lock/3}"}`)
	var job struct {
		Execution struct{ JobDocument struct{ URL string } }
	}
	testenv.Eventually(t, "the device has the job", func() bool {
		json.Unmarshal([]byte(other("lock-2/jobs/start-next", "{}")), &job)
		return job.Execution.JobDocument.URL != ""
	})
	if link = job.Execution.JobDocument.URL; status(link) != 200 || !gets(other, "lock-2", "3") {
		t.Error("a job that names firmware does not assign it")
	}
	succeeds(t, u.first, "job", "cancel", "manual", "--force")
	testenv.Eventually(t, "the canceled job assigns nothing", func() bool { return status(link) == 403 && !gets(other, "lock-2", "3") })
	succeeds(t, u.first, "device", "suspend", "lock-1")
	if got := status(back); got != 403 {
		t.Errorf("the link of a suspended device: %d", got)
	}
}
