package console

import (
	"context"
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
	"github.com/sluice-iot/sluice/api/v1/auditlog"
	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
	"github.com/sluice-iot/sluice/internal/features/audit"
	"github.com/sluice-iot/sluice/internal/features/jobs"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/server"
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

type withStatus struct {
	server.Cluster
	status v1.Status
}

func (c withStatus) Status(context.Context) (v1.Status, error) { return c.status, nil }

func siteWith(t *testing.T, status v1.Status) *browser {
	return newSite(t, rbac.Viewer, func(b *server.Backend) { b.Cluster = withStatus{b.Cluster, status} }).browser(rbac.None)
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
	server.AuditLog
	records []audit.Record
	cutAt   int
}

func (l auditLog) AuditLines(_ context.Context, s auditlog.Selection, each func([]byte) error) error {
	for i, r := range l.records {
		if l.cutAt > 0 && i == l.cutAt {
			return v1.ErrUnavailable
		}
		if at := instant(r.Time); !at.Before(s.From) && (s.To.IsZero() || at.Before(s.To)) {
			line, _ := json.Marshal(r)
			if err := each(line); err != nil {
				return err
			}
		}
	}
	return nil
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
	b := newSite(t, rbac.Admin, func(b *server.Backend) { b.AuditLog = log }).browser(rbac.None)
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
	newSite(t, rbac.Admin, func(b *server.Backend) { b.AuditLog = log }).browser(rbac.None).get("/audit").has(http.StatusInternalServerError, "was truncated", "!target-")
}

// stagedJobs are all at their first stage of two.
type stagedJobs struct {
	server.Jobs
	advanced chan int
}

func (stagedJobs) Get(_ context.Context, id string) (jobspec.Job, error) {
	return jobspec.Job{Spec: jobspec.Spec{ID: id, Owner: id, Stages: []jobspec.Stage{{Devices: 1}, {Percent: 10}}}, Status: "IN_PROGRESS"}, nil
}

func (stagedJobs) Executions(context.Context, string, jobs.Selection) ([]jobstate.Execution, error) {
	return nil, nil
}

func (s stagedJobs) Advance(_ context.Context, _ string, to int) error {
	s.advanced <- to
	return nil
}

type heldRollouts struct{ server.Rollouts }

func (heldRollouts) Get(context.Context, string) (r rolloutspec.Rollout, _ error) {
	r.Model, r.Version, r.State, r.Running, r.Devices = "x1", "2.0", "held", 1, 20
	return r, nil
}

func TestAJobIsAdvancedUnlessARolloutDrivesIt(t *testing.T) {
	staged := stagedJobs{advanced: make(chan int, 1)}
	b := newSite(t, rbac.Operator, func(b *server.Backend) { b.Jobs, b.Rollouts = staged, heldRollouts{} }).browser(rbac.None)
	b.get("/jobs/firmware").has(http.StatusOK, "x1 2.0 manages this job and is held", "1 of 20 devices", "!Next stage")
	b.get("/jobs/other").has(http.StatusOK, "1 of 2, then all devices", `name="to" value="1"`)
	b.post("/jobs/other", url.Values{"do": {"advance"}, "to": {"1"}}).has(http.StatusOK, "advanced to the next stage")
	if len(staged.advanced) != 1 || <-staged.advanced != 1 {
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
