package api_test

import (
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/testing/testnode"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

func (n *node) wantBody(path, want string) {
	n.t.Helper()
	if got := strings.ReplaceAll(n.get(path).body, "1970-01-01T00:00:0", ""); strings.ReplaceAll(got, ".000000Z", "") != want+"\n" {
		n.t.Errorf("%s:\n got %s\nwant %s", path, got, want)
	}
}

func TestMarkedReadingsAppearOnlyOnRequest(t *testing.T) {
	n := start(t, httpapi.Config{})
	n.cluster.InsertSeries("d", "s", 1e6, 2.5, "=a,\"b", testnode.Bad(0), "")
	const path, good = "/api/v1/devices/d/readings?", `{"time":"1","sensor":"s","value":2.5,"score":0,"quality":4}`
	n.wantBody(path, `{"readings":[`+good+`]}`)
	n.wantBody(path+"include=bad", `{"readings":[`+good+`,{"time":"3","sensor":"s","value":0,"score":0,"quality":16,"status":"bad"}]}`)
	n.wantBody(path+"include=text&from=@3&sensor=s", `{"readings":[{"time":"4","sensor":"s","value":null,"score":0,"quality":32,"text":""}]}`)
	n.wantBody(path+"format=csv", "time,sensor,value,score,quality\n1,s,2.5,0,4")
	n.wantBody("/api/v1/readings?format=csv&include=text,bad", `device_id,time,sensor,value,score,quality,text,status
d,1,s,2.5,0,4,,
d,2,s,,0,32,"'=a,""b",
d,3,s,0,0,16,,bad
d,4,s,,0,32,,`)
	wantProblem(t, n.get(path+"include=bool"), 400, "bad or text")
	wantProblem(t, n.get(path+"include=text&step=1m"), 400, "step", "/states")
	wantProblem(t, n.get("/api/v1/readings?include=bad&step=1d"), 400, "step")
}

func TestCursorsResumeAfterTheLongestKeys(t *testing.T) {
	n := start(t, httpapi.Config{})
	var want []string
	for _, last := range "abc" {
		key := telemetry.Key{Sensor: strings.Repeat("s", telemetry.NameBytesMax), Status: telemetry.StatusUncertain, IsText: true, Text: strings.Repeat(" ", telemetry.StateBytesMax-1) + string(last)}
		n.cluster.Insert("d", store.Point{Time: 1, Sensor: key.String(), Value: 1})
		want = append(want, key.Text)
	}
	for _, path := range []string{"/api/v1/devices/d/readings", "/api/v1/readings"} {
		var page v1.ReadingList
		for i, text := range want {
			page = decode[v1.ReadingList](t, n.get(path+"?include=text,bad&limit=1&cursor="+page.Next))
			if len(page.Readings) != 1 || *page.Readings[0].Text != text || (page.Next == "") != (i == len(want)-1) {
				t.Fatalf("%s, page %d: %+v", path, i, page)
			}
		}
	}
}

func TestLatestKeepsStatesApartFromNumbers(t *testing.T) {
	n := start(t, httpapi.Config{})
	n.cluster.InsertSeries("d", "hvac", 1e6, false, "heat", false, "cool")
	n.cluster.InsertSeries("d", "t", 1e6, 20.0)
	const number = `{"readings":[{"device_id":"d","time":"1","sensor":"t","value":20,"score":0,"quality":4}]`
	n.wantBody("/api/v1/latest?devices=d,x", number+`,"states":[{"device_id":"d","time":"4","sensor":"hvac","value":null,"score":0,"quality":32,"text":"cool"}],"unknown":["x"]}`)
	n.wantBody("/api/v1/latest?sensor=t", number+"}")
	n.wantBody("/api/v1/latest?format=csv", "device_id,time,sensor,value,score,quality\nd,1,t,20,0,4")
	n.wantBody("/api/v1/latest?format=csv&include=text", "device_id,time,sensor,value,score,quality,text,status\nd,4,hvac,,0,32,cool,\nd,1,t,20,0,4,,")
	wantProblem(t, n.get("/api/v1/latest?include=bad"), 400, "use text")
}
