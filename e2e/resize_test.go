package e2e

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/telemetry"
)

// Shards are split, merged into one and split again under load. Before and after each change the cluster is asked for all
// that it knows, and then goes on with it. F24 of e2e/faults kills nodes meanwhile.
func TestShardsAreSplitAndMergedAndNothingElseChanges(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) { splitAndMerge(t, "files") })
}

func TestShardsAreSplitAndMergedAndNothingElseChangesWithADatabase(t *testing.T) {
	t.Parallel()
	splitAndMerge(t, "database")
}

func splitAndMerge(t *testing.T, store string) {
	url, server := "", (*pgtest.Server)(nil)
	if store == "database" {
		server = pgtest.Start(t, pgtest.Options{FromTemplate: true})
		url = server.Database(t)
	}
	c := testcluster.Start(t, func(o *devcluster.Options) {
		o.Shards, o.Database, o.FlushInterval, o.Debug = 2, url, 500*time.Millisecond, true
		merging(o)
	})
	p := newWorks(t, c)
	fleet, stop := trickle(t, mqttAddrs(c), 6, func(s *bench.Survivor) { s.Window, s.Pause = 4, 25*time.Millisecond })
	wants(t, "plan", succeeds(t, p.via, "shards", "resize", "5", "--dry-run"), "2 shards would become 5", "5, 3 of them new")
	fails(t, p.via, "use 1 to 4096", "shards", "resize", "5000")
	fails(t, p.via, "add nodes first", "shards", "resize", "300")
	for round, step := range []struct{ shards, pressRows int }{{5, pressWorse}, {1, pressWhole - 5}, {3, pressLimit}} {
		p.work(round, step.pressRows)
		before := p.known()
		goesOn(t, fleet)
		if round == 2 && server != nil {
			p.waitsForTheStore(server, fleet)
		} else if round == 2 {
			p.changesItsMind()
		}
		out := succeeds(t, p.via, "shards", "resize", strconv.Itoa(step.shards))
		wants(t, "resize", out, fmt.Sprintf("shards: %d", step.shards), "delayed publishes by")
		t.Log(out)
		p.via = c.Nodes()[(round+1)%3]
		p.knows(before, fmt.Sprintf("with %d shards", step.shards))
		p.goesOn(round)
	}
	goesOn(t, fleet)
	stop()
	judge(t, c, fleet)
	ledgerAddsUp(t, c, fleet)
	wants(t, "shards", succeeds(t, p.via, "shards"), "no devices")
	wants(t, "audit", succeeds(t, p.via, "audit", "verify"), "n0       whole", "n1       whole", "n2       whole")
	if server == nil {
		p.isRestored()
	}
	p.end(url)
	testenv.Eventually(t, "the replicas are equal", func() bool { return equalReplicas(t, c) })
}

// summable rounds the values to binary fractions. Their sums are exact, so an average has the same digits
// whichever part of its readings is flushed and in whatever order a database reads them.
func (p *press) summable() *press {
	for i, row := range p.rows[:pressLimit] {
		for k, v := range row {
			p.rows[i][k] = math.Round(v*1024) / 1024
		}
	}
	return p
}

func firstDifference(got, want string) string {
	i := 0
	for i < min(len(got), len(want)) && got[i] == want[i] {
		i++
	}
	from := max(0, i-150)
	return fmt.Sprintf("got  %s\nwant %s", got[from:min(len(got), i+150)], want[from:min(len(want), i+150)])
}

// works is a fleet with something of everything that a shard keeps.
type works struct {
	*testing.T
	c        *devcluster.Cluster
	via      *devcluster.Node
	ids      []string
	tokens   map[string]string
	presses  []*press
	pressed  int // rows
	listener *mqttClient
	heard    []string // what it should have
	written  string   // asks for a write before the latest change
	page     string   // cursor from before it
}

const (
	worksDevices = 10
	worksRows    = 40 // of a device in each round
)

func newWorks(t *testing.T, c *devcluster.Cluster) *works {
	p := &works{T: t, c: c, via: c.Nodes()[0], tokens: map[string]string{}}
	var list []v1.Registration
	for i := range worksDevices {
		p.ids = append(p.ids, fmt.Sprintf("valve-%d", i))
		list = append(list, v1.Registration{Device: p.ids[i], Token: true})
	}
	made, err := p.api().Register(t.Context(), list)
	p.must(err)
	for _, r := range made {
		p.tokens[r.Device] = r.Token
	}
	for i := 0; len(p.presses) < 2; i++ { // of different shards, which move every time
		if id := fmt.Sprintf("press-%d", i); telemetry.ShardOf(id, 3) == 2 && int(telemetry.ShardOf(id, 2)) == len(p.presses) {
			p.presses = append(p.presses, newPress(id).summable())
		}
	}
	succeeds(t, p.via, "anomalies", "range", "amps", "--min=0", "--max=100")
	scoresAsAFileDoes(t, p.via)
	_, err = p.api().AddToGroup(t.Context(), "north", p.ids[:6]...)
	p.must(err)
	_, err = p.api().CreateJob(t.Context(), jobspec.Spec{ID: "always", Continuous: true, Targets: targetspec.Set{Where: `id like "valve-*"`}, Document: []byte(`{}`)})
	p.must(err)
	for _, id := range p.ids {
		away := dialMQTT(t, p.via, mqttOptions{id: "app-" + id})
		away.subscribe("orders/"+id, 1)
		p.must(away.Disconnect(&paho.Disconnect{}))
	}
	p.listener = dialMQTT(t, c.Nodes()[1], mqttOptions{id: "listener"})
	p.listener.subscribe("orders/+", 1)
	return p
}

func (p *works) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

func (p *works) api() *client.Client { return clientOf(p.T, p.via) }

// lines are the readings of a round. Rounds overlap in time, so that a bucket has rows of several shards.
func (p *works) lines(round int) string {
	var b strings.Builder
	for i := range worksRows {
		for k, id := range p.ids {
			at := companyBegins.Add(time.Duration(i*4+round) * time.Second).Format(time.RFC3339)
			fmt.Fprintf(&b, "{\"device_id\":%q,\"timestamp\":%q,\"sensors\":{\"flow\":%d},\"metadata\":{\"model\":\"v%d\"}}\n", id, at, (i+k+round)%7, k%3)
		}
	}
	return b.String()
}

// work adds to everything.
func (p *works) work(round, pressRows int) {
	ctx, cl, name := p.Context(), p.api(), fmt.Sprintf("round-%d", round)
	p.written = "?after_write=" + post(p.T, p.via, p.lines(round)+fmt.Sprintf(`{"device_id":%q,"sensors":{"flow":[[%d]]}}`, p.ids[round], round)).Token
	for _, x := range p.presses {
		x.post(p.T, p.via, p.pressed, pressRows)
	}
	p.pressed = pressRows
	sender := dialMQTT(p.T, p.via, mqttOptions{id: "sender", clean: true, brief: true})
	for _, id := range p.ids {
		have, etag, err := cl.Attributes(ctx, id)
		p.must(err)
		have[name] = id
		_, _, err = cl.PutAttributes(ctx, id, have, client.Precondition{IfMatch: etag})
		p.must(err)
		_, err = cl.UpdateShadow(ctx, client.ShadowID{Device: id}, fmt.Appendf(nil, `{"state":{"desired":{%q:true}}}`, name), nil)
		p.must(err)
		_, err = cl.SendCommand(ctx, id, v1.CommandRequest{ID: name, CommandContent: v1.CommandContent{Text: name}})
		p.must(err)
		for _, topic := range []string{"orders/" + id, id + "/" + name} {
			_, err = sender.Publish(ctx, &paho.Publish{Topic: topic, QoS: 1, Payload: []byte(id + name), Retain: true})
			p.must(err)
		}
		p.heard = append(p.heard, id+name)
	}
	p.must(sender.Disconnect(&paho.Disconnect{}))
	_, err := cl.CreateJob(ctx, jobspec.Spec{ID: name, Targets: targetspec.Set{IDs: p.ids}, Document: []byte(`{}`)})
	p.must(err)
	post(p.T, p.via, fmt.Sprintf(`{"device_id":"gone-%d","sensors":{"flow":1}}`, round))
	p.must(cl.DeleteDeviceData(ctx, fmt.Sprintf("gone-%d", round)))
	_, err = cl.SetState(ctx, v1.StateRequest{State: "suspended", Reason: name}, p.ids[worksDevices-1])
	p.must(err)
	_, err = cl.SetState(ctx, v1.StateRequest{State: "active"}, p.ids[worksDevices-1])
	p.must(err)
	for _, id := range p.ids[3:] { // the findings of earlier rounds are repeats, wherever their devices have gone
		for earlier := range round + 1 {
			if got := postFindings(p.T, cl, findingOf(id, earlier, 60))[0]; earlier < round && got.Outcome != v1.FindingRepeated {
				p.Errorf("finding %d of %s, posted again: %+v", earlier, id, got)
			} else if earlier == 1 && round == 2 {
				marked, err := cl.MarkAlertsNormal(ctx, client.AlertQuery{}, v1.NormalRequest{IDs: []string{got.ID}})
				if err != nil || marked.Alerts != 1 {
					p.Errorf("mark %s as normal: %+v, %v", got.ID, marked, err)
				}
			}
		}
	}
	p.must(cl.Maintain(ctx, p.ids[round], time.Now().Add(time.Hour)))
	for _, id := range []string{"always", name} {
		testenv.Eventually(p.T, "job "+id+" has reached its devices", func() error {
			j, err := cl.Job(ctx, id)
			if err != nil {
				return err
			}
			return testenv.Expect(j.Progress.Queued == worksDevices)
		})
	}
	awaitErased(p.T, p.via, fmt.Sprintf("gone-%d", round))
	first, err := cl.ReadingsPage(ctx, client.ReadingsQuery{Device: p.ids[0], Page: 7}, "")
	p.must(err)
	p.page = first.Next
}

// passing is what differs from one answer to the next.
var passing = regexp.MustCompile(`"timestamp":\d+}\s*$|"shard":\d+,?|,"rate":[\d.e+-]+`)

var empty = regexp.MustCompile(`^[^{]*{"\w+":\[\s*]}`)

// get asks again, as any client does, while a shard has no leader.
func (p *works) get(path string) (answer string) {
	testenv.Eventually(p.T, path+" is answered", func() bool {
		answer = shadowHTTP(p.T, p.via, "GET", "/api/v1/"+path, "")
		return !strings.HasPrefix(answer, "HTTP 503")
	})
	return answer
}

// logCopies matches the locations of a deletion that each new replica adds until it has purged its log.
var logCopies = regexp.MustCompile(`,"copies":\[[^]]*\]`)

// known is the answers to all questions, by their paths.
func (p *works) known() map[string]string {
	testenv.Eventually(p.T, "the nodes have looked through their files for deleted devices", func() bool {
		return !strings.Contains(p.get("deletions"), `"left":["`)
	})
	paths := []string{
		"anomalies/settings", "alerts?source=my-watch", "quarantine", "credentials", "commands", "jobs", "jobs/always/executions", "jobs/round-0/executions", "deletions",
		"retained?filter=%23&payload=true", "devices?where=id+like+%22valve-*%22", "devices?where=attributes.model+%3D+%22v1%22", "latest?devices=" + strings.Join(p.ids, ","),
		"readings?step=1m&devices=" + strings.Join(p.ids, ","), "devices/" + p.ids[0] + "/readings?limit=7&cursor=" + p.page,
	}
	for _, id := range p.ids {
		for _, what := range []string{"", "/attributes", "/credentials", "/shadow", "/commands", "/jobs", "/health", "/readings" + p.written, "/readings?order=desc&limit=50"} {
			paths = append(paths, "devices/"+id+what)
		}
		paths = append(paths, "clients/app-"+id)
	}
	for _, x := range p.presses {
		paths = append(paths, "alerts?device="+x.device, "devices/"+x.device, "devices/"+x.device+"/readings?sensor=celsius", "devices/"+x.device+"/readings?step=6h")
	}
	out := map[string]string{}
	for _, path := range paths {
		got := logCopies.ReplaceAllString(p.get(path), "")
		if out[path] = passing.ReplaceAllString(got, ""); !strings.HasPrefix(got, "HTTP 200") || empty.MatchString(got) {
			p.Errorf("%s tells nothing: %s", path, got)
		}
	}
	for _, id := range p.ids {
		_, etag, err := p.api().Attributes(p.Context(), id)
		p.must(err)
		out["etag of "+id] = etag
	}
	return out
}

func (p *works) knows(before map[string]string, when string) {
	for path, got := range p.known() {
		if got != before[path] {
			p.Errorf("%s %s:\n%s", path, when, firstDifference(got, before[path]))
		}
	}
}

// isRestored: a backup has the shards that were merged, too, and the cluster that is made of it can be resized.
func (p *works) isRestored() {
	p.written = "" // it is of this cluster
	before, r, there := p.known(), newRepository(p.T), *p
	r.run(p.T, p.via, "create")
	there.c = standby(p.T, func(o *devcluster.Options) { o.Nodes = 1 })
	there.via = there.c.Nodes()[0]
	wants(p.T, "restore", r.run(p.T, there.via, "restore", "--shards", "2", "--keep-commands"), "is ready: 2 shards")
	there.knows(before, "after a restore")
	killAll(p.T, there.c)
}

// goesOn does what depends on what a shard remembers.
func (p *works) goesOn(round int) {
	ctx, cl := p.Context(), p.api()
	if n := post(p.T, p.via, p.lines(round)); n.Duplicate != worksDevices*worksRows {
		p.Errorf("sent again after change %d: %+v, want only duplicates", round, n)
	}
	for _, id := range p.ids {
		if _, err := cl.SendCommand(ctx, id, v1.CommandRequest{ID: "round-0", CommandContent: v1.CommandContent{Text: "another"}}); err == nil {
			p.Errorf("%s takes another command of an id that it has", id)
		}
	}
}

// waitsForTheStore: a change does not pause a cluster whose rows cannot be stored, says why, and keeps others out.
func (p *works) waitsForTheStore(server *pgtest.Server, fleet []*bench.Survivor) {
	p.must(server.Stop())
	goesOn(p.T, fleet)
	wants(p.T, "detached", succeeds(p.T, p.via, "shards", "resize", "4", "--detach"), "1 shards to 4: preparing")
	testenv.Eventually(p.T, "the change says what it waits for", func() error {
		s, err := p.api().Sharding(p.Context(), 0)
		if err != nil {
			return err
		}
		return testenv.Expect(s.Resize != nil && strings.Contains(s.Resize.Waiting, "are not flushed to its store"))
	})
	fails(p.T, p.via, "resharding is in progress (from 1 to 4 shards)", "shards", "resize", "2")
	goesOn(p.T, fleet)
	wants(p.T, "canceled", succeeds(p.T, p.via, "shards", "resize", "--cancel"), "shards: 1")
	p.must(server.Restart())
}

// changesItsMind cancels a change in each phase, as far as that is seen; one that is switching cannot be, and is made.
func (p *works) changesItsMind() {
	ctx, cl := p.Context(), p.api()
	for i, phase := range []string{"preparing", "pausing", "copying", "switching"} {
		p.must(cl.Resize(ctx, 4+i))
		for s := (v1.Sharding{Resize: &v1.Resize{}}); s.Resize != nil && ctx.Err() == nil; time.Sleep(2 * time.Millisecond) {
			now, err := cl.Sharding(ctx, 0)
			if err != nil {
				continue
			}
			if s = now; s.Resize != nil && s.Resize.Phase == phase {
				if err := cl.CancelResize(ctx); !errors.Is(err, v1.ErrConflict) {
					p.must(err)
				}
			}
		}
	}
}

// end looks at what has come together over all changes.
func (p *works) end(url string) {
	testenv.Eventually(p.T, "the listener has everything", func() bool { return len(p.listener.received()) >= len(p.heard) })
	if got := p.listener.received(); !slices.Equal(got, p.heard) {
		p.Errorf("a client that has stayed connected got %v, want %v", got, p.heard)
	}
	for _, id := range p.ids {
		back := dialMQTT(p.T, p.via, mqttOptions{id: "app-" + id})
		testenv.Eventually(p.T, "the session of app-"+id+" has its messages", func() bool { return len(back.received()) >= 3 })
		inOrder(p.T, back.received(), []string{id + "round-0", id + "round-1", id + "round-2"})
	}
	for _, x := range p.presses {
		x.post(p.T, p.via, 0, pressRows) // far more than a shard remembers, and stored by three others
	}
	awaitFlushed(p.T, p.c)
	for _, x := range p.presses {
		want, _ := x.detected(p.T, pressRows)
		got := anomaliesOf(p.T, p.via, x.device)
		slices.SortFunc(got, func(a, b v1.Anomaly) int { return int(a.Opened - b.Opened) })
		if !slices.EqualFunc(got, want, func(a, b v1.Anomaly) bool { return inTable(&a) == inTable(&b) }) {
			p.Errorf("%s has the anomalies %+v, a file with its readings %+v", x.device, got, want)
		}
		if stored, err := readings(p.Context(), p.via, x.device); err != nil || len(stored) != 3*pressRows {
			p.Errorf("%s has %d readings, want %d: %v", x.device, len(stored), 3*pressRows, err)
		}
		if url != "" {
			db := dialTable(p.T, url)
			db.holds("at the end", x, pressRows)
			db.holdsScores(x)
		}
	}
	m := managed{p.T, p.c, p.api()}
	m.says("", "device", "logins", "required", "--force")
	m.refused(0, p.ids[0], p.ids[0], p.tokens[p.ids[1]])
	for _, id := range p.ids {
		m.mustConnect(0, id, id, p.tokens[id])
		m.mustConnect(0, "found-by-its-token-"+id, p.tokens[id], "")
	}
	gone := p.presses[0].device
	p.must(p.api().DeleteDeviceData(p.Context(), gone))
	testenv.Eventually(p.T, "no shard has rows of "+gone, func() bool {
		n := 0
		for d, err := range p.api().Deletions(p.Context(), gone) {
			if n++; err != nil || len(d.Left) > 0 {
				return false
			}
		}
		return n == 1
	})
	if url != "" {
		if n := dialTable(p.T, url).texts("select count(*)::text from telemetry where device_id = $1", gone); n[0] != "0" {
			p.Errorf("the table has %s rows of a deleted device", n[0])
		}
		return
	}
	testenv.Eventually(p.T, "the replicas are equal", func() bool { return equalReplicas(p.T, p.c) })
	n := p.c.Nodes()[0]
	p.must(n.Kill())
	if _, rows := inFiles(p.T, n.Data+"/store", gone); rows > 0 {
		p.Errorf("the files have %d rows of a deleted device", rows)
	}
	p.must(n.Start())
}
