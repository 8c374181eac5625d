package alarm

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite docs/reference/alarms.md")

const docs = "../../../docs/"

const referenceHead = `# Cluster alarms

<!-- Generated from internal/lib/alarm/catalog.go by: go test ./internal/lib/alarm -update -->

An alarm is a problem of the cluster that needs an operator. Its code and subject identify it while it lasts; its text
gives the cause and usually the remedy. [Monitoring](../guides/monitoring.md#alarms-in-sluice-status) says where alarms appear.
Each code links to its runbook. An alarm without a subject concerns the whole cluster.

| Code | Severity | Subject | Meaning |
|---|---|---|---|
`

// The link check of the documentation covers the runbooks and their anchors through this page.
func TestReferenceIsCurrent(t *testing.T) {
	want := referenceHead
	for _, k := range catalog {
		want += fmt.Sprintf("| [`%s`](../%s) | %s | %s | %s |\n", k.code, k.page, k.severity, k.subject, strings.TrimSpace(k.meaning+" "+k.remedy))
	}
	const path = docs + "reference/alarms.md"
	if *update {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(path); string(got) != want {
		t.Errorf("%s is outdated (%v): run go test ./internal/lib/alarm -update", path, err)
	}
}

func TestEveryCodeHasOneEntryAndARunbook(t *testing.T) {
	source, err := os.ReadFile("codes.go")
	codes := regexp.MustCompile(`Code = "(\w+)"`).FindAllSubmatch(source, -1)
	if err != nil || len(codes) != len(catalog) {
		t.Fatalf("got %d codes and %d entries, %v", len(codes), len(catalog), err)
	}
	for _, match := range codes {
		k := kindOf(Code(match[1]))
		file, _, _ := strings.Cut(k.page, "#")
		if _, err := os.Stat(docs + file); err != nil || k.code != Code(match[1]) {
			t.Errorf("%s: got the entry %+v, %v", match[1], k, err)
		}
	}
}

func TestMergeKeepsOneAlarmPerProblem(t *testing.T) {
	got := Merge([]Alarm{
		New(ConnectorFailing, "sink/a", "timeout").OnNode("n0"),
		New(ConnectorFailing, "sink/a", "refused").OnNode("n1"),
		New(ConnectorFailing, "sink/a", "timeout").OnNode("n2"),
		New(DiskFull, "", "full").OnNode("n0"),
		New(DiskFull, "", "full").OnNode("n1"),
	})
	want := []Alarm{New(DiskFull, "node/n0", "full"), New(DiskFull, "node/n1", "full"), New(ConnectorFailing, "sink/a", "timeout; refused")}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
