package e2e

import (
	"bytes"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/features/firmware"
	"github.com/sluice-iot/sluice/internal/testing/otafleet"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// updating is a cluster that trusts a key.
type updating struct {
	*devcluster.Cluster
	first   *devcluster.Node
	keyFile string
	key     ed25519.PrivateKey
}

func startUpdating(t *testing.T, change func(*devcluster.Options)) *updating {
	c := testcluster.Start(t, change)
	name := filepath.Join(t.TempDir(), "release")
	u := &updating{Cluster: c, first: c.Nodes()[0], keyFile: name + ".key"}
	sluice(t, "firmware", "key", "new", name)
	text, _ := os.ReadFile(u.keyFile)
	u.key, _ = firmware.ParsePrivateKey(text)
	fails(t, u.first, "was not sent", "firmware", "key", "add", u.keyFile)
	testenv.Eventually(t, "the cluster has its feature level", func() bool {
		_, _, code := try(t, "firmware", "key", "add", name+".pub", "--api", u.first.URL())
		return code == 0
	})
	return u
}

func TestFirmware(t *testing.T) {
	t.Parallel()
	u := startUpdating(t, func(o *devcluster.Options) { o.Shards, o.Environ = 6, []string{"SLUICE_FIRMWARE_POLL=1s"} })
	var all sync.WaitGroup
	for name, test := range map[string]func(*testing.T){
		"Downloads": u.downloads, "GoodFirmwareReachesAll": u.good, "Operator": u.operator,
		"AnomalousCohortGoesBack":   u.bad("hot", otafleet.Hot, "updated devices turned anomalous, against", "temperature anomalous", "--silence", "5m"),
		"SilentCohortGoesBack":      u.bad("mute", otafleet.Mute, "updated devices fell silent, against", "silent since", "--silence", "12s"),
		"DevicesGoBackByThemselves": u.bad("undo", otafleet.Undo, "updates have failed", "suspect   undo-", "--timeout", "30s", "--silence", "5m"),
		"SuccessWithoutVersion":     u.bad("stuck", otafleet.Stuck, "updates have failed", "never reported the version", "--timeout", "15s", "--silence", "5m"),
	} {
		all.Go(func() { t.Run(name, test) })
	}
	all.Wait()
	t.Run("KillOfTheLeader", u.killed)
	t.Run("SWUpdate", u.swupdate) // last: from then on devices have to log in
}

func TestFirmwareInABucket(t *testing.T) { testcluster.Simulate(t, testFirmwareInABucket) }

func testFirmwareInABucket(t *testing.T) {
	objects := s3mem.New()
	objects.CreateBucket("fleet")
	server := testenv.NewServer(t, gofakes3.New(objects).Server())
	u := startUpdating(t, func(o *devcluster.Options) {
		o.Nodes, o.Shards = 1, 2
		for _, setting := range []string{"ENDPOINT=" + server.URL, "NAME=fleet", "REGION=here", "ACCESS_KEY=test", "SECRET_KEY=test"} {
			o.Environ = append(o.Environ, "SLUICE_FIRMWARE_BUCKET_"+setting)
		}
	})
	content := u.upload(t, "gate", "1", otafleet.Good, 700_001)
	if err := u.first.Kill(); err != nil {
		t.Fatal(err)
	}
	os.RemoveAll(filepath.Join(u.first.Data, "firmware"))
	if err := u.first.Start(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the node is back", func() bool { return ready(t, u.first) })
	if status, got := fetchFirmware(t, u.artefact(t, "gate", "1").URL, "Range", "bytes=100-"); status != 206 || !bytes.Equal(got, content[100:]) {
		t.Errorf("%d and %d bytes", status, len(got))
	}
	succeeds(t, u.first, "firmware", "delete", "gate", "1")
	if left, err := objects.ListBucket("fleet", nil, gofakes3.ListBucketPage{}); err != nil || len(left.Contents) > 0 {
		t.Errorf("after the deletion: %v, %v", left, err)
	}
}

func (u *updating) upload(t *testing.T, model, version string, does otafleet.Behaviour, size int) []byte {
	t.Helper()
	_, content := otafleet.Image(u.key, model, version, does, size)
	file := filepath.Join(t.TempDir(), model+".bin")
	if err := os.WriteFile(file, content, 0o600); err != nil {
		t.Fatal(err)
	}
	wants(t, "upload", succeeds(t, u.first, "firmware", "upload", model, version, file, "--key", u.keyFile), "signed by  release")
	return content
}

func fetchFirmware(t *testing.T, url string, header ...string) (int, []byte) {
	t.Helper()
	req, _ := http.NewRequestWithContext(t.Context(), "GET", url, nil)
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, body
}

func (u *updating) artefact(t *testing.T, model, version string) v1.FirmwareArtefact {
	t.Helper()
	a, err := clientOf(t, u.first).Firmware(t.Context(), model, version)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func (u *updating) downloads(t *testing.T) {
	content := u.upload(t, "gate", "1.0+b7", otafleet.Good, 3_000_001)
	a := u.artefact(t, "gate", "1.0+b7")
	if len(a.Nodes) < 2 {
		t.Errorf("after the upload it is on %v", a.Nodes)
	}
	testenv.Eventually(t, "every node has a copy", func() bool { return len(u.artefact(t, "gate", "1.0+b7").Nodes) == 3 })
	last := u.Nodes()[2]
	kept := filepath.Join(last.Data, "firmware", a.SHA256+".fw")
	f, err := os.OpenFile(kept, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	f.WriteAt([]byte("damage"), 2_000_000)
	f.Close()
	for _, n := range u.Nodes() {
		link := strings.Replace(a.URL, u.first.HTTP, n.HTTP, 1)
		if status, got := fetchFirmware(t, link, "Range", "bytes=1234567-", "If-Range", `"`+a.SHA256+`"`); status != 206 || !bytes.Equal(got, content[1234567:]) {
			t.Errorf("%s resumes with %d and %d bytes", n.ID, status, len(got))
		}
	}
	testenv.Eventually(t, "the damaged copy is replaced", func() bool { b, err := os.ReadFile(kept); return err == nil && !bytes.Contains(b, []byte("damage")) })
	if status, _ := fetchFirmware(t, a.URL, "Range", "bytes=3000001-"); status != 416 {
		t.Errorf("a range behind the end: %d", status)
	}
	if status, _ := fetchFirmware(t, a.URL+"x"); status != 403 {
		t.Errorf("a changed link: %d", status)
	}
	file := filepath.Join(t.TempDir(), "gate.bin")
	wants(t, "download", succeeds(t, last, "firmware", "download", "gate", "1.0+b7", file), "SHA-256 verified")
	fails(t, last, "trusted keys", "firmware", "upload", "gate", "2", file, "--signature", base64.StdEncoding.EncodeToString(a.Signature))
	fails(t, last, "already exists with different content", "firmware", "upload", "gate", "1.0+b7", u.keyFile, "--key", u.keyFile)
	u.streams(t, &a, content)
	succeeds(t, last, "firmware", "delete", "gate", "1.0+b7")
	testenv.Eventually(t, "its copies are gone", func() bool {
		_, err := os.Stat(filepath.Join(u.first.Data, "firmware", a.SHA256+".fw"))
		return os.IsNotExist(err)
	})
}

// streams asks for the most that one request may; the devices of the rollouts download whole files, in CBOR too.
func (u *updating) streams(t *testing.T, a *v1.FirmwareArtefact, content []byte) {
	nc, in, _ := hello(t, u.Nodes()[1].MQTT, "gate-1", false)
	base := "$aws/things/gate-1/streams/" + a.Stream
	subscribeTo(t, nc, in, base+"/data/json", 0)
	ask := func(topic, payload string, answers int) (out []*packets.Publish) {
		(&packets.Publish{Topic: base + topic, Payload: []byte(payload), Properties: &packets.Properties{}}).WriteTo(nc)
		for range answers {
			nc.SetReadDeadline(time.Now().Add(time.Minute))
			p, err := packets.ReadPacket(in)
			if err != nil {
				t.Fatalf("%s %s: %v after %d answers", topic, payload, err, len(out))
			}
			out = append(out, p.Content.(*packets.Publish))
		}
		return out
	}
	for _, c := range [][4]string{
		{"/describe/json", `{"c":"a"}`, "/description/json", `{"c":"a","s":1,"d":"gate/1.0+b7","r":[{"f":0,"z":3000001}]}`},
		{"/get/json", `{"c":"b","f":0,"l":100}`, "/rejected/json", `{"o":"BlockSizeOutOfBounds","m":"invalid block size 100: must be 256 to 131072","c":"b"}`},
		{"x/get/json", `{"f":0,"l":256}`, "x/rejected/json", `{"o":"ResourceNotFound"`},
	} {
		if got := ask(c[0], c[1], 1)[0]; got.Topic != base+c[2] || !strings.HasPrefix(string(got.Payload), c[3]) {
			t.Errorf("%s %s is answered on %s: %s", c[0], c[1], got.Topic, got.Payload)
		}
	}
	for _, size := range []int{256, 131072} {
		for i, p := range ask("/get/json", fmt.Sprintf(`{"f":0,"l":%d,"o":7}`, size), 131072/size) {
			var block struct {
				I, L int
				P    []byte
			}
			if json.Unmarshal(p.Payload, &block); block.I != 7+i || block.L != size || !bytes.Equal(block.P, content[(7+i)*size:][:size]) {
				t.Fatalf("answer %d for blocks of %d: %.80s", i, size, p.Payload)
			}
		}
	}
}

// fleet runs version 1 of a model, of which there is a version 2.
func (u *updating) fleet(t *testing.T, model string, devices int, second otafleet.Behaviour) *otafleet.Fleet {
	u.upload(t, model, "1", otafleet.Good, 20_000)
	u.upload(t, model, "2", second, 70_001)
	f := otafleet.Start(t.Context(), otafleet.Config{Model: model, Version: "1", Devices: devices, Key: u.key.Public().(ed25519.PublicKey), MQTT: mqttAddrs(u.Cluster), Every: 250 * time.Millisecond})
	t.Cleanup(f.Stop)
	testenv.Eventually(t, "the devices have sent their history", f.Warm)
	return f
}

// reaches waits until a rollout is in a state, and fails if it ends in another one.
func reaches(t *testing.T, n *devcluster.Node, id, state string) (r rolloutspec.Rollout) {
	t.Helper()
	cl := clientOf(t, n)
	defer func() {
		if r.State != state {
			t.Logf("%+v", r)
		}
	}()
	testenv.Eventually(t, "rollout "+id+" is "+state, func() bool {
		r, _ = cl.Rollout(t.Context(), id)
		if r.State != state && slices.Contains([]string{rolloutspec.Completed, rolloutspec.RolledBack, rolloutspec.Canceled}, r.State) {
			t.Fatalf("it is %s, not %s", r.State, state)
		}
		return r.State == state
	})
	return r
}

func installs(t *testing.T, f *otafleet.Fleet, want map[string]int) {
	t.Helper()
	if got, wrong := f.Installed(); !maps.Equal(got, want) || len(wrong) > 0 {
		t.Errorf("devices have installed %v, want %v; they could not use %q", got, want, wrong)
	}
}

func (u *updating) good(t *testing.T) {
	f := u.fleet(t, "lamp", 16, otafleet.Good)
	u.upload(t, "valve", "2", otafleet.Good, 100)
	fails(t, u.first, `are not model "valve"`, "firmware", "rollout", "start", "valve", "2", "--device", "lamp-1")
	out := succeeds(t, u.first, "firmware", "rollout", "start", "lamp", "2", "--stages", "2,50%,all", "--watch", "2s", "--silence", "1m", "--wait")
	t.Log("\n" + out)
	wants(t, "rollout", out, "stage 1 of 3 (2)", "completed", "16, of which 16 report the version")
	installs(t, f, map[string]int{"[2]": 16})
	fails(t, u.first, "already", "firmware", "rollout", "start", "lamp", "2")
}

// bad rolls out a firmware of which every device says that it has succeeded.
func (u *updating) bad(model string, does otafleet.Behaviour, reason, suspect string, flags ...string) func(*testing.T) {
	return func(t *testing.T) {
		f := u.fleet(t, model, 16, does)
		succeeds(t, u.first, append([]string{"firmware", "rollout", "start", model, "2", "--stages", "4,all", "--watch", "20s"}, flags...)...)
		r := reaches(t, u.Nodes()[1], model+"-2", rolloutspec.RolledBack)
		out := succeeds(t, u.first, "firmware", "rollout", "show", r.ID)
		t.Log("\n" + out)
		wants(t, "rollout", out, reason, suspect, "stage     1 of 2", "of which 0 report the version")
		got, _ := f.Installed()
		want := map[string]int{"[2 1]": got["[2 1]"]}
		if does == otafleet.Stuck || does == otafleet.Undo { // who runs 1 again need not install it
			want["[2]"] = got["[2]"]
			maps.DeleteFunc(want, func(_ string, n int) bool { return n == 0 })
		}
		if installs(t, f, want); got["[2]"]+got["[2 1]"] < 2 || got["[2]"]+got["[2 1]"] > 4 {
			t.Errorf("of 4 canaries, %v", got)
		}
		testenv.Eventually(t, "the halt is in the audit log", func() bool {
			return strings.Contains(succeeds(t, u.first, "audit", "list", "--action", "halt-rollout"), r.ID)
		})
		stdout, _, _ := try(t, "status", "--api", u.first.URL())
		wants(t, "status", stdout, "rollout "+r.ID+" was halted")
	}
}

func (u *updating) operator(t *testing.T) {
	f := u.fleet(t, "pump", 6, otafleet.Good)
	do := func(args ...string) string {
		return succeeds(t, u.first, append([]string{"firmware", "rollout"}, args...)...)
	}
	succeeds(t, u.first, "firmware", "delete", "pump", "1")
	fails(t, u.first, "not larger", "firmware", "rollout", "start", "pump", "2", "--stages", "50%,10%")
	wants(t, "start", do("start", "pump", "2", "--stages", "1,3", "--watch", "1s", "--silence", "1m", "--manual"), `cannot roll back 6 devices that ran "1"`)
	fails(t, u.first, "is in progress", "firmware", "rollout", "start", "pump", "2")
	fails(t, u.first, "needed by rollout pump-2", "firmware", "delete", "pump", "2")
	reaches(t, u.first, "pump-2", rolloutspec.Held)
	wants(t, "pause", do("pause", "pump-2"), "paused")
	do("advance", "pump-2")
	installs(t, f, map[string]int{"[2]": 1})
	do("resume", "pump-2")
	testenv.Eventually(t, "the second stage has passed", func() bool { return reaches(t, u.first, "pump-2", rolloutspec.Held).Census.Proven == 3 })
	wants(t, "cancel", do("cancel", "pump-2"), "canceled by an operator")
	wants(t, "rollback", do("rollback", "pump-2"), "halted", `cannot roll back 3 devices that ran "1"`)
	u.upload(t, "pump", "1", otafleet.Good, 20_000)
	do("rollback", "pump-2")
	reaches(t, u.first, "pump-2", rolloutspec.RolledBack)
	installs(t, f, map[string]int{"[2 1]": 3})
	wants(t, "list", do("list"), "rolled_back")
	do("delete", "pump-2")
	fails(t, u.first, "rollout pump-2 not found", "firmware", "rollout", "show", "pump-2")
}

// killed lets the node that decides die while the canaries install a bad firmware, and lose its copies.
func (u *updating) killed(t *testing.T) {
	f := u.fleet(t, "fan", 16, otafleet.Hot)
	var r rolloutspec.Rollout
	if err := json.Unmarshal([]byte(succeeds(t, u.first, "firmware", "rollout", "start", "fan", "2", "--stages", "4,all", "--watch", "20s", "--silence", "5m", "--json")), &r); err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(u.Nodes(), func(n *devcluster.Node) bool { return n.ID == r.Node })
	victim, other := u.Nodes()[max(i, 0)], u.Nodes()[(max(i, 0)+1)%3]
	if err := victim.Kill(); err != nil {
		t.Fatal(err)
	}
	os.RemoveAll(filepath.Join(victim.Data, "firmware"))
	r = reaches(t, other, r.ID, rolloutspec.RolledBack)
	got, _ := f.Installed()
	if installs(t, f, map[string]int{"[2 1]": got["[2 1]"]}); r.Stage != 0 || got["[2 1]"] < 2 || got["[2 1]"] > 4 {
		t.Errorf("at stage %d, of 4 canaries %v", r.Stage, got)
	}
	if err := victim.Start(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "it is back", func() bool { return ready(t, victim) })
	testenv.Eventually(t, "it has its copies again", func() bool { return len(u.artefact(t, "fan", "2").Nodes) == 3 })
}

// tool runs a program in a directory.
func tool(t *testing.T, dir, stdin string, args ...string) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	var stderr bytes.Buffer
	cmd.Dir, cmd.Stdin, cmd.Stderr = dir, strings.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s", args, err, &stderr)
	}
	return out
}
