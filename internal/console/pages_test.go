package console

import (
	"encoding/json"
	"fmt"
	"html"
	"io/fs"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
	"github.com/sluice-iot/sluice/internal/features/audit"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestTemplatesParseAndHaveNothingInline(t *testing.T) {
	inline := regexp.MustCompile(`<style|\sstyle=|\son[a-z]+=|<script>|<script [^>]*>[^<]`)
	must(t, fs.WalkDir(templateFiles, ".", func(path string, d fs.DirEntry, _ error) error {
		if d.IsDir() {
			return nil
		}
		text, err := templateFiles.ReadFile(path)
		if found := inline.Find(text); found != nil {
			t.Errorf("%s has %q, which the policy forbids", path, found)
		}
		if !strings.Contains(path, "/parts/") {
			_, err = templateOf(strings.TrimSuffix(d.Name(), ".html"))
		}
		return err
	}))
}

func siteWith(t *testing.T, status v1.Status) *browser {
	return newSite(t, rbac.Viewer).with(Routes{"GET /api/v1/status": answering(status)}).browser(rbac.None)
}

func TestOverviewOfALargeClusterInTroubleIsSmallAndSaysWhatToDo(t *testing.T) {
	status := v1.Status{ClusterID: "c1", AlarmDetails: []alarm.Alarm{
		alarm.New(alarm.ZoneLost, "zone/c", "zone c is lost"),
		alarm.New(alarm.NodeDown, "node/n2", "node n2 (zone c) is dead"),
		alarm.New(alarm.ShardsLeaderless, "", "1 of 4096 shards have no leader"),
		alarm.New(alarm.Other, "node/n0", "node n0: `<new>` trouble"),
	}}
	for i := range 99 {
		n := v1.Node{ID: telemetry.NodeID(fmt.Sprint("n", i)), Zone: telemetry.Zone('a' + rune(i%3)), State: v1.NodeAlive, MQTT: "10.0.0.1:1883"}
		if n.Zone == "c" {
			n.State = v1.NodeDead
		}
		status.Nodes = append(status.Nodes, n)
	}
	for i := range 4096 {
		status.Shards = append(status.Shards, v1.Shard{ID: telemetry.ShardID(i), Leader: "n0", Replicas: []v1.Replica{{Node: "n0"}, {Node: "n1"}, {Node: "n2"}}})
	}
	status.Shards[4000].Leader = ""
	r := siteWith(t, status).get("/").has(http.StatusOK, "66 of 99 nodes up in 3 zones", "4,095 of 4,096 shards", "Shard 4000: no leader",
		"runbooks/zone-lost.md", "runbooks/node-lost.md", "runbooks/quorum-lost.md", "<code>&lt;new&gt;</code>", "sluice nodes evict n2")
	if len(r.body) > 70_000 {
		t.Errorf("%d bytes before compression", len(r.body))
	}
}

func TestOverviewBeforeThereIsACluster(t *testing.T) {
	b := siteWith(t, v1.Status{Nodes: []v1.Node{{ID: "n0", Zone: "a", State: v1.NodeAlive}}})
	b.get("/").has(http.StatusOK, "sluice cluster init", "!cluster healthy")
	b.get("/shards").has(http.StatusOK, "sluice cluster init")
}

func TestRemedyFollowsTheCodeAndNotTheText(t *testing.T) {
	failing := alarm.New(alarm.ConnectorFailing, "sink/timeclock", "sink timeclock has been failing")
	b := siteWith(t, v1.Status{ClusterID: "c1", AlarmDetails: []alarm.Alarm{failing}})
	b.get("/").has(http.StatusOK, "guides/connectors.md", "!NTP")
}

func TestAMessageThatIsNotReplayedStaysWithWhatWasTyped(t *testing.T) {
	s := newSite(t, rbac.Operator)
	path := s.quarantine("</textarea><script>\x1b[2J\xff")
	b := s.browser(rbac.None)
	b.get(path).has(http.StatusOK, `&lt;/textarea&gt;&lt;script&gt;\u001b[2J\xff`, "1b 5b 32 4a ff", "!<script>")
	b.post(path, url.Values{"do": {"correct"}, "payload": {" \r\n"}}).has(http.StatusBadRequest, "is empty")
	b.post(path, url.Values{"do": {"correct"}, "payload": {"second try"}}).has(http.StatusUnprocessableEntity, "rejected again", "\nsecond try</textarea>")
	b.post(path, url.Values{"do": {"correct"}, "payload": {strings.Repeat("\"", 600<<10)}}).has(http.StatusRequestEntityTooLarge, "split it")
	b.post(path, nil).has(http.StatusBadRequest, "Nothing was done")
	b.post(path, url.Values{"do": {"correct"}, "payload": {`{"device_id":"d1","sensors":{"t":1}}`}}).has(http.StatusOK, "1 message accepted", "No quarantined messages")
	b.post(path, url.Values{"do": {"replay"}}).has(http.StatusNotFound, "replayed or dropped")
	b.get("/quarantine?device=no+such%2Fid").has(http.StatusBadRequest, `value="no such/id"`, `role="alert"`)
	b.get("/deadletters").has(http.StatusOK, "Parquet files")
}

type auditLog struct {
	records []audit.Record
	cutAt   int
}

func (l auditLog) serve(w http.ResponseWriter, r *http.Request, own http.Handler) {
	query := r.URL.Query()
	if query.Get("log") == "x" {
		own.ServeHTTP(w, r)
		return
	}
	from, _ := time.Parse(time.RFC3339Nano, query.Get("from"))
	to, _ := time.Parse(time.RFC3339Nano, query.Get("to"))
	w.WriteHeader(http.StatusOK)
	for i, record := range l.records {
		if l.cutAt > 0 && i == l.cutAt {
			panic(http.ErrAbortHandler)
		}
		if at := instant(record.Time); !at.Before(from) && (to.IsZero() || at.Before(to)) {
			json.NewEncoder(w).Encode(record)
		}
	}
}

func TestAuditPagesHaveEachRecordOnceTheNewestFirst(t *testing.T) {
	var log auditLog
	var want []string
	now := time.Now().UTC()
	for i := range 400 {
		age := time.Duration((399-i)/7) * 9 * time.Hour // seven at a time, across all periods that are asked for
		want = append(want, fmt.Sprintf("target-%d-", i))
		log.records = append(log.records, audit.Record{Chain: &audit.Link{Seq: uint64(i + 1)}, Time: now.Add(-age).Format("2006-01-02T15:04:05.000000Z"), Target: want[i]})
	}
	slices.Reverse(want)
	b := newSite(t, rbac.Admin).with(Routes{"GET /api/v1/audit": log.serve}).browser(rbac.None)
	var got []string
	for next := []string{"", "/audit"}; next != nil; {
		page := b.get(html.UnescapeString(next[1])).has(http.StatusOK).body
		got = append(got, regexp.MustCompile(`target-\d+-`).FindAllString(page, -1)...)
		next = regexp.MustCompile(`href="([^"]+)" rel="next"`).FindStringSubmatch(page)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
	b.get("/audit?cursor=x").has(http.StatusBadRequest, "start over")
	b.get("/audit?log=x").has(http.StatusBadRequest, "acts, devices or refusals")

	for i := range log.records {
		log.records[i].Time = log.records[399].Time
	}
	log.cutAt = 390 // when the answer has begun
	newSite(t, rbac.Admin).with(Routes{"GET /api/v1/audit": log.serve}).browser(rbac.None).get("/audit").has(http.StatusInternalServerError, "was truncated", "!target-")
}

func TestAJobIsAdvancedUnlessARolloutDrivesIt(t *testing.T) {
	advanced := make(chan string, 1)
	staged := func(id string) jobspec.Job {
		return jobspec.Job{Spec: jobspec.Spec{ID: id, Owner: id, Stages: []jobspec.Stage{{Devices: 1}, {Percent: 10}}}, Status: "IN_PROGRESS"}
	}
	var held rolloutspec.Rollout
	held.Model = "x1"
	held.Version = "2.0"
	held.State = "held"
	held.Running = 1
	held.Devices = 20
	b := newSite(t, rbac.Operator).with(Routes{
		"GET /api/v1/jobs/firmware":       answering(staged("firmware")),
		"GET /api/v1/jobs/other":          answering(staged("other")),
		"GET /api/v1/jobs/*/executions":   answering(v1.JobExecutionList{}),
		"GET /api/v1/firmware/rollouts/*": answering(held),
		"POST /api/v1/jobs/other/advance": func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
			advanced <- r.URL.Query().Get("to")
			w.WriteHeader(http.StatusNoContent)
		},
	}).browser(rbac.None)
	b.get("/jobs/firmware").has(http.StatusOK, "x1 2.0 manages this job and is held", "1 of 20 devices", "!Next stage")
	b.get("/jobs/other").has(http.StatusOK, "1 of 2, then all devices", `name="to" value="1"`)
	b.post("/jobs/other", url.Values{"do": {"advance"}, "to": {"1"}}).has(http.StatusOK, "advanced to the next stage")
	if len(advanced) != 1 || <-advanced != "1" {
		t.Error("it was not advanced to stage 1")
	}
}

func TestOverviewWarnsOfAnOpenAPIFirst(t *testing.T) {
	const notice = "the HTTP API is open: anyone has the role admin. Set http.auth.anonymous to none"
	page := siteWith(t, v1.Status{ClusterID: "c1", Notices: []string{notice}}).get("/").has(http.StatusOK, `class="note warn">The HTTP API is open`, `!id="notices"`).body
	if strings.Index(page, "API is open") > strings.Index(page, "Messages/s") {
		t.Error("the warning comes after the figures")
	}
}
